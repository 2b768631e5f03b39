// The data that a migration read from one broker's management API. The source is the broker that clients leave,
// and the target is Posthorn.
//
// Threads   plain values.
#pragma once

#include <boost/json/value.hpp>

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>

namespace posthorn::migration {

namespace json = boost::json;

// The name, or the start of the name, of everything that a migration creates for itself.
inline constexpr const char* own_name = "posthorn-migrate";

using vhost_names = std::set<std::string>;

struct object_name {
  std::string vhost{}, name{};

  // "'orders' in virtual host '/'"
  [[nodiscard]] std::string shown() const;
  friend auto operator<=>(const object_name&, const object_name&) = default;
};

// Each member is the response of the route of its name. A reader fills only those that its caller needs.
struct snapshot {
  std::string user{};  // who is logged in
  json::object definitions{};
  json::array queues{}, exchanges{}, connections{}, consumers{};
  json::array policies{}, parameters{}, shovels{}, federation_links{};
  // The ready messages of the movable queues that answered a passive declare. Unlike statistics, they are exact.
  std::map<object_name, std::uint64_t> ready{};

  [[nodiscard]] const json::array& section(std::string_view name) const;
};

enum class queue_class : std::uint8_t {
  movable,
  stream,     // Reading it removes nothing, so a link could not resume without repeating all of it.
  temporary,  // Exclusive or auto-delete. A link's consumer would be rejected, or would delete it by leaving.
  of_plugin,  // an MQTT session, the buffer of a federation link, or an unknown type
};

[[nodiscard]] queue_class class_of(const json::value& queue);
[[nodiscard]] object_name name_of(const json::value& entry);
// The result points into `entries`.
[[nodiscard]] std::map<object_name, const json::value*> by_name(const json::array& entries);
[[nodiscard]] bool is_own(const json::value& entry);
// Returns true for a shovel or a federation upstream that is not the migration's own.
[[nodiscard]] bool is_user_link(const json::value& parameter);
// "1 queue", "1,200 queues"
[[nodiscard]] std::string counted(std::uint64_t count, std::string_view noun);

}  // namespace posthorn::migration

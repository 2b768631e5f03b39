// An item of the worker protocol (docs/internals/worker-protocol.md), and checked access to its fields.
//
// Threads   plain values.
// Errors    `invalid_item` if a field is missing or has another type.
#pragma once

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/value.hpp>
#include <cstdint>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::workers {

// Every node of 0.5.0 or later names this feature in `welcome`. Clients and workers refuse a node without it.
inline constexpr std::string_view release_0_5_feature = "release-0.5";
// A message, a state or a result may have this many bytes. A frame has room for several.
inline constexpr std::size_t body_size_max = std::size_t{16} << 20, frame_size_max = std::size_t{64} << 20;

class invalid_item : public std::runtime_error {
public:
  using std::runtime_error::runtime_error;
};

struct item {
  boost::json::object head{};  // without the field "b"
  std::vector<std::string> bodies{};

  // Returns the index of the new body.
  std::size_t add_body(std::span<const std::byte> body);
};

// Reads the head of an item, or an object inside of it. A field that is null counts as missing.
class fields {
public:
  explicit fields(const item& whole) : whole_{&whole}, object_{&whole.head} {}

  [[nodiscard]] bool has(std::string_view name) const { return find(name) != nullptr; }
  [[nodiscard]] std::string_view text(std::string_view name) const;
  [[nodiscard]] std::string_view text_or(std::string_view name, std::string_view otherwise = {}) const;
  // These accept whole numbers from 0 to 2^53.
  [[nodiscard]] std::int64_t number(std::string_view name) const;
  [[nodiscard]] std::int64_t number_or(std::string_view name, std::int64_t otherwise = 0) const;
  [[nodiscard]] bool flag(std::string_view name) const;
  // Rejects a body beyond `body_size_max`.
  [[nodiscard]] std::span<const std::byte> body(std::string_view name) const;
  // Also rejects a body that is not JSON.
  [[nodiscard]] std::span<const std::byte> json_body(std::string_view name) const;
  // A missing object or array counts as empty.
  [[nodiscard]] fields object(std::string_view name) const;
  [[nodiscard]] std::vector<fields> objects(std::string_view name) const;
  [[nodiscard]] const boost::json::object& raw() const noexcept { return *object_; }

private:
  fields(const item& whole, const boost::json::object& part) : whole_{&whole}, object_{&part} {}
  [[nodiscard]] const boost::json::value* find(std::string_view name) const;

  const item* whole_;
  const boost::json::object* object_;
};

// Returns true if the body is one JSON value of at most `json_nesting_max` levels.
[[nodiscard]] bool is_json_body(std::span<const std::byte> body);

// Returns the field "reason", cut to a length that fits a header.
[[nodiscard]] std::string reason_in(const fields& result);
// Makes a result fail its turn, or stop its run.
void refuse_result(item& result, std::string_view reason);
// Returns the delay that a failed result asks for, or 0.
[[nodiscard]] std::int64_t retry_delay_in(const fields& result);

using grant_id = std::uint64_t;  // never 0
[[nodiscard]] std::string grant_text(grant_id grant);
// Returns 0 if the text is no grant.
[[nodiscard]] grant_id parse_grant(std::string_view text) noexcept;

}  // namespace posthorn::workers

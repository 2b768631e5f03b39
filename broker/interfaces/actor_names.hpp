// The forms of the names that the default exchange leads to the layer of durable actors.
#pragma once

#include "mailbox/message/outbox_ids.hpp"

#include <string>
#include <string_view>

namespace posthorn {

inline constexpr std::string_view router_prefix = "routers/", actor_path_prefix = "/actors/";

[[nodiscard]] inline bool is_name_of_router(std::string_view name) noexcept {
  return name.starts_with(router_prefix);
}

// A client mailbox receives the replies for a program's client, and ends with its process.
[[nodiscard]] inline bool is_name_of_client(std::string_view name) noexcept {
  return name.starts_with("clients/");
}

[[nodiscard]] inline std::string_view kind_in_name(std::string_view name) noexcept {
  return name.substr(0, name.find('/'));
}

// Returns an id that is the same on every node.
[[nodiscard]] inline mailbox_id id_of_actor(std::string_view name) noexcept {
  return {lasting_hash(name) | mailbox_at({}, id_source::name, 0).value};
}

}  // namespace posthorn

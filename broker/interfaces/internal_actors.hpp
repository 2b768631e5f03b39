// The durable actors that the node itself runs. They hold data of all virtual hosts, so clients cannot address them.
#pragma once

#include <string_view>

namespace posthorn {

inline constexpr std::string_view mqtt_kind = "amq.mqtt", link_kind_name = "amq.link";
// Routes and reports show the connected MQTT subscribers as a queue of this name.
inline constexpr std::string_view mqtt_subscribers_queue = "amq.mqtt.subscribers";

// durable/controls/core/builtin_feature.hpp describes these kinds.
inline constexpr std::string_view schedule_kind = "posthorn.schedule", limit_kind = "posthorn.limit",
                                  job_kind = "posthorn.job";

[[nodiscard]] constexpr bool is_builtin_actor(std::string_view name) noexcept {
  if (!name.starts_with("posthorn.")) return false;
  const auto kind = name.substr(0, name.find('/'));
  return kind == schedule_kind || kind == limit_kind || kind == job_kind;
}

// `name` is that of an actor or of a kind.
[[nodiscard]] constexpr bool is_internal_actor(std::string_view name) noexcept {
  const auto kind = name.substr(0, name.find('/'));
  return kind == mqtt_kind || kind == link_kind_name || is_builtin_actor(kind);
}

}  // namespace posthorn

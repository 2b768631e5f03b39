#include "access/promotion.hpp"

#include <span>

namespace posthorn {

namespace {

// A restart of two nodes at once is over by then.
constexpr std::chrono::milliseconds usual_promotion_delay{30'000};

}  // namespace

bool promotes_always(const field_table& definition) {
  const auto* chosen = definition.find("ha-promote-on");
  if (chosen == nullptr) chosen = definition.find("ha-promote-on-failure");
  return chosen != nullptr && as_string(*chosen) == "always";
}

std::optional<std::chrono::milliseconds> promotion_delay(const queue_definition& queue,
                                                         const vhost_policies& policies) {
  const auto arguments = decode_table(std::as_bytes(std::span{queue.arguments}));
  if (!arguments) return std::nullopt;
  const auto definition = apply(policies, policy_subject_of(*arguments), queue.name).definition;
  if (!promotes_always(definition)) return std::nullopt;
  const auto* delay = definition.find("ha-promote-after");
  const auto given = delay != nullptr ? as_integer(*delay) : std::nullopt;
  return given ? std::chrono::milliseconds{*given} : usual_promotion_delay;
}

}  // namespace posthorn

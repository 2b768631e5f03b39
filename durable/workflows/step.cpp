#include "durable/workflows/step.hpp"

#include "mailbox/message/outbox_ids.hpp"

namespace posthorn::workflows {

value json_value_of(std::string_view type, std::span<const std::byte> body) {
  return {lasting_hash(type), {body.begin(), body.end()}, std::string{type}};
}

std::string_view to_string(step_end end) noexcept {
  constexpr std::array<std::string_view, 7> names{"done",    "failed",  "timed_out", "withdrawn",
                                                  "unknown", "skipped", "retried"};
  const auto index = static_cast<std::size_t>(end);
  return index < names.size() ? names[index] : "unknown";
}

std::string_view to_string(step_kind kind) noexcept { return traits_of(kind).name; }

}  // namespace posthorn::workflows

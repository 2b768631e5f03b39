#include "broker/queues/clients/consumer_selection.hpp"

#include <string>
#include <utility>

namespace posthorn {

std::optional<refusal> apply_selection(const queue_port& queue, const field_table& arguments,
                                       consumer_spec& spec) {
  const auto invalid = [&](std::string_view name, const std::string& why) {
    return refusal{refusal::kind::precondition_failed,
                   "invalid arg " + quoted_name(name) + " for " + queue.described + ": " + why};
  };
  auto selector = selector_in(arguments);
  if (!selector) return invalid(selector_argument, selector.error().text);
  const auto* const value = arguments.find(browse_argument);
  const auto browses = value != nullptr ? as_bool(*value) : false;
  if (!browses) return invalid(browse_argument, "expected bool, got " + std::string{type_name(value->type)});
  if (*browses) {
    if (queue.stream)
      return invalid(browse_argument, "reading a stream consumes nothing; use x-stream-offset");
    // After a failover, an acknowledgement would remove the original of the browser's copy.
    if (spec.acknowledges) return invalid(browse_argument, "a browser does not acknowledge; set no-ack");
    spec.browse_from = {1};
  }
  spec.selector = std::move(*selector);
  return std::nullopt;
}

}  // namespace posthorn

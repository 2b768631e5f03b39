// The steps that all administrative requests share: checking their topics and settings, and applying their changes.
//
// Threads   the call's.
#pragma once

#include "gateway/kafka/call.hpp"
#include "mailbox/routing/topic_config.hpp"
#include "mailbox/routing/topics.hpp"

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

namespace posthorn::kafka {

// The command for one entry of a request, or the reason why it has none.
using topic_change = std::variant<failure, declare_exchange, delete_exchange>;

struct change_options {
  std::int32_t timeout_ms = 0;  // The default applies if it is not positive.
  bool validate_only = false;
};

// Applies each change on its own. Calls `then` once, perhaps before it returns, with one outcome for each change.
void apply_topic_changes(call& c, std::vector<topic_change> changes, change_options options,
                         std::function<void(std::vector<failure>&)> then);

[[nodiscard]] failure topic_not_permitted(std::string_view needed);
// Returns `code` only if the node can be sure that the topic does not exist.
[[nodiscard]] failure topic_not_found(call& c, error_code code = error_code::unknown_topic_or_partition);
// Returns nullopt if the topic exists and the user may configure it.
[[nodiscard]] std::optional<failure> check_configurable(call& c, std::string_view topic);
// Adds a setting unless it is invalid or repeated.
[[nodiscard]] std::optional<failure> add_config_change(config_changes& to, const std::string& name,
                                                       std::optional<std::string> value);

// Where a setting's value comes from, in Kafka's numbers.
inline constexpr std::int8_t topic_config_source = 1, broker_config_source = 4, default_config_source = 5;

// Returns the value in force, and its source.
[[nodiscard]] std::pair<std::string, std::int8_t> config_in_force(const topic_definition& topic,
                                                                  const config_rule& rule);

template <class Entry>
void set_admin_outcome(Entry& entry, failure outcome) {
  entry.error = outcome.code;
  if (outcome.code != error_code::none) entry.error_message = std::move(outcome.text);
}

}  // namespace posthorn::kafka

#include "gateway/kafka/admin_changes.hpp"

#include "access/topology_rules.hpp"
#include "broker/broker.hpp"
#include "mailbox/kafka/topic_failure.hpp"

#include <chrono>
#include <map>

namespace posthorn::kafka {

namespace {

constexpr std::int32_t admin_timeout_default_ms = 25'000;  // Clients give up after 30 seconds.

struct open_topic_changes {
  std::vector<failure> outcomes;
  std::size_t waiting_count = 0;
  std::function<void(std::vector<failure>&)> then;

  void finish() {
    if (then) std::exchange(then, nullptr)(outcomes);
  }
};

// Returns null for a failure.
const std::string* changed_topic(const topic_change& change) {
  if (const auto* declared = std::get_if<declare_exchange>(&change)) return &declared->name;
  const auto* deleted = std::get_if<delete_exchange>(&change);
  return deleted != nullptr ? &deleted->name : nullptr;
}

// Refuses the changes of a topic that is named twice, and those beyond the work that one request may cause.
void limit_topic_changes(std::vector<topic_change>& changes) {
  std::map<std::string, std::size_t> counts;
  for (const auto& change : changes) {
    if (const auto* name = changed_topic(change)) ++counts[*name];
  }
  auto left = partition_count_max;
  for (auto& change : changes) {
    const auto* name = changed_topic(change);
    if (name == nullptr) continue;
    const auto* declared = std::get_if<declare_exchange>(&change);
    const auto cost = declared != nullptr ? requested_partitions(*declared) : 1;
    if (counts[*name] > 1) {
      change = failure{error_code::invalid_request, "the request names this topic more than once"};
    } else if (cost > left) {
      change = failure{error_code::policy_violation, "one request may ask for " +
                                                         std::to_string(partition_count_max) +
                                                         " topics or partitions: send several"};
    } else {
      left -= cost;
    }
  }
}

failure change_outcome(const refusal* no) {
  return no != nullptr ? topic_failure(*no) : failure{error_code::none};
}

failure validate_topic_change(call& c, topology& trial, const posthorn::topology_command& command) {
  topology::changes ignored;
  const auto no = decide(trial, c.node().access()->find_vhost(trial.vhost()).get(), command, ignored);
  return change_outcome(no ? &*no : nullptr);
}

posthorn::topology_command command_of_change(topic_change change) {
  if (auto* declared = std::get_if<declare_exchange>(&change)) return std::move(*declared);
  return std::get<delete_exchange>(std::move(change));
}

}  // namespace

void apply_topic_changes(call& c, std::vector<topic_change> changes, change_options options,
                         std::function<void(std::vector<failure>&)> then) {
  limit_topic_changes(changes);
  auto& state = c.keep<open_topic_changes>();
  state.then = std::move(then);
  topology trial{c.snapshot()};
  for (auto& change : changes) {
    if (auto* failed = std::get_if<failure>(&change)) {
      state.outcomes.push_back(std::move(*failed));
    } else if (options.validate_only) {
      state.outcomes.push_back(validate_topic_change(c, trial, command_of_change(std::move(change))));
    } else {
      const auto index = state.outcomes.size();
      state.outcomes.push_back(
          {error_code::request_timed_out, "the change was not confirmed in time, and may still be applied"});
      ++state.waiting_count;
      c.change_topology(command_of_change(std::move(change)), [&state, index](const refusal* no) {
        state.outcomes[index] = change_outcome(no);
        if (--state.waiting_count == 0) state.finish();
      });
    }
  }
  if (state.waiting_count == 0) return state.finish();
  c.after(std::chrono::milliseconds{options.timeout_ms > 0 ? options.timeout_ms : admin_timeout_default_ms},
          [&state] { state.finish(); });
}

failure topic_not_permitted(std::string_view needed) {
  return {error_code::topic_authorization_failed,
          "the user needs " + std::string{needed} + " permission on this topic"};
}

failure topic_not_found(call& c, error_code code) {
  if (c.is_current()) return {code, "the topic does not exist"};
  return {error_code::request_timed_out, "this node's metadata is not current: try again"};
}

std::optional<failure> check_configurable(call& c, std::string_view topic) {
  if (!c.may(permission::configure, topic)) return topic_not_permitted("configure");
  if (find_topic(c.snapshot(), topic) == nullptr) return topic_not_found(c);
  return std::nullopt;
}

std::optional<failure> add_config_change(config_changes& to, const std::string& name,
                                         std::optional<std::string> value) {
  if (value || find_config_rule(name) == nullptr) {
    topic_definition trial;
    if (auto wrong = set_config(trial, name, value.value_or("")))
      return failure{error_code::invalid_config, std::move(*wrong)};
  }
  if (to.emplace(name, std::move(value)).second) return std::nullopt;
  return failure{error_code::invalid_request, "the request names " + name + " more than once"};
}

std::pair<std::string, std::int8_t> config_in_force(const topic_definition& topic, const config_rule& rule) {
  if (const auto given = topic.config.find(std::string{rule.name}); given != topic.config.end())
    return {given->second, topic_config_source};
  return {std::string{rule.default_value}, default_config_source};
}

}  // namespace posthorn::kafka

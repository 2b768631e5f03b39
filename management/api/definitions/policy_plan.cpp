#include "management/api/definitions/policy_plan.hpp"

#include "access/definitions/topology_definitions.hpp"
#include "mailbox/queue/kept_letter.hpp"
#include "management/api/core/json_answer.hpp"

#include <algorithm>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace posthorn::http {
namespace {

struct ruled_object {
  policy_subject subject;
  std::string_view name, encoded_arguments;

  [[nodiscard]] bool is_exchange() const noexcept { return subject == policy_subject::exchange; }
  [[nodiscard]] field_table arguments() const {
    auto decoded = decode_table(std::as_bytes(std::span{encoded_arguments}));
    return decoded ? std::move(*decoded) : field_table{};
  }
};

std::vector<ruled_object> ruled_objects(const topology& within) {
  std::vector<ruled_object> out;
  within.for_each_queue([&](const queue_ptr& queue) {
    if (queue->of_actor || queue->is_hidden() || queue->name == kept_queue) return;
    out.push_back({policy_subject::classic_queue, queue->name, queue->arguments});
    if (!queue->arguments.empty()) out.back().subject = policy_subject_of(out.back().arguments());
  });
  within.for_each_exchange([&](const exchange_state& exchange) {
    const auto& its = exchange.definition;
    if (!its.name.empty() && !exchange.is_hidden())
      out.push_back({policy_subject::exchange, its.name, its.arguments});
  });
  return out;
}

boost::json::object applied_as_json(const applied_policy& applied) {
  boost::json::object out{{"policy", nullptr}, {"operator_policy", nullptr}};
  if (applied.policy) out["policy"] = text_of(*applied.policy);
  if (applied.operator_policy) out["operator_policy"] = text_of(*applied.operator_policy);
  out["definition"] = posthorn::to_json(applied.definition);
  return out;
}

boost::json::object arguments_that_win(const ruled_object& one, const field_table& definition) {
  const auto own = one.arguments();
  const auto in_force = one.is_exchange() ? own : effective_arguments(own, definition);
  field_table out;
  for (const auto& [key, value] : definition) {
    const auto name = one.is_exchange() ? key : "x-" + key;
    const auto* const argument = own.find(name);
    if (argument != nullptr && *argument == *in_force.find(name)) out.add(key, *argument);
  }
  return posthorn::to_json(out);
}

}  // namespace

boost::json::object plan_of_policies(const topology& within, const vhost_policies& before,
                                     const vhost_policies& after) {
  auto changed = ruled_objects(within);
  std::erase_if(changed, [&](const ruled_object& one) {
    return posthorn::apply(before, one.subject, one.name) == posthorn::apply(after, one.subject, one.name);
  });
  const auto exchanges =
      std::count_if(changed.begin(), changed.end(), [](const auto& one) { return one.is_exchange(); });
  const auto named = std::min(changed.size(), planned_changes_max);
  std::partial_sort(changed.begin(), changed.begin() + static_cast<std::ptrdiff_t>(named), changed.end(),
                    [](const ruled_object& a, const ruled_object& b) {
                      return std::pair{a.is_exchange(), a.name} < std::pair{b.is_exchange(), b.name};
                    });
  boost::json::array changes;
  for (const auto& one : std::span{changed}.first(named)) {
    const auto then = posthorn::apply(after, one.subject, one.name);
    changes.push_back(
        boost::json::object{{"kind", one.is_exchange() ? "exchange" : "queue"},
                            {"name", text_of(one.name)},
                            {"before", applied_as_json(posthorn::apply(before, one.subject, one.name))},
                            {"after", applied_as_json(then)},
                            {"kept", arguments_that_win(one, then.definition)}});
  }
  return {
      {"queues", std::ssize(changed) - exchanges}, {"exchanges", exchanges}, {"changes", std::move(changes)}};
}

std::map<std::string, std::size_t> matches_of_policies(const topology& within, const policy_set& policies) {
  std::map<std::string, std::size_t> out;
  if (policies.size() == 0) return out;
  for (const auto& one : ruled_objects(within)) {
    if (const auto* const applied = policies.match(one.subject, one.name)) ++out[applied->name];
  }
  return out;
}

}  // namespace posthorn::http

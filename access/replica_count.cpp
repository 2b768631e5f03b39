#include "access/replica_count.hpp"

#include "access/promotion.hpp"
#include "mailbox/queue/kept_letter.hpp"

#include <algorithm>
#include <span>

namespace posthorn {

namespace {

// Each number has groups of its own, so clients may choose among a few only.
constexpr std::int64_t replica_count_max = 9;

// An even number of voters survives no more failures than one less, so it is rounded up.
unsigned odd_count(std::int64_t wished) {
  return wished > replica_count_max ? on_all_nodes : static_cast<unsigned>(wished) | 1U;
}

std::int64_t count_in(const field_value* value) {
  return value != nullptr ? as_integer(*value).value_or(0) : 0;
}

// Gives the number of copies that the two keys ask for, which is 1 without them.
result<std::int64_t> mirror_count(const field_table& definition) {
  const auto* mode = definition.find("ha-mode");
  const auto* params = definition.find("ha-params");
  if (mode == nullptr) {
    if (params == nullptr) return std::int64_t{1};
    return refused(R"(ha-params needs an ha-mode: add "ha-mode": "exactly" or "nodes")");
  }
  if (as_string(*mode) == "all") return replica_count_max + 1;
  if (as_string(*mode) == "exactly") {
    if (count_in(params) > 0) return count_in(params);
    return refused(R"(ha-mode "exactly" needs the number of replicas, as in "ha-params": 3)");
  }
  if (as_string(*mode) != "nodes") return refused(R"(ha-mode has to be "all", "exactly" or "nodes")");
  const auto* names = params != nullptr ? as_array(*params) : nullptr;
  const auto is_name = [](const field_value& one) { return as_string(one).has_value(); };
  if (names == nullptr || names->empty() || !std::all_of(names->begin(), names->end(), is_name))
    return refused(R"(ha-mode "nodes" needs a list of names, as in "ha-params": ["mq1", "mq2", "mq3"])");
  return static_cast<std::int64_t>(names->size());
}

}  // namespace

std::optional<unsigned> replica_count(const queue_definition& queue, const vhost_policies& policies) {
  if (!queue.durable || queue.owner || queue.of_actor || queue.name == kept_queue) return std::nullopt;
  const auto arguments = decode_table(std::as_bytes(std::span{queue.arguments}));
  if (!arguments) return std::nullopt;
  const auto type = policy_subject_of(*arguments);
  const auto definition = apply(policies, type, queue.name).definition;
  if (type == policy_subject::classic_queue) {
    const auto count = mirror_count(definition);
    return count && *count > 1 ? std::optional{odd_count(*count)} : std::nullopt;
  }
  const auto in_force = effective_arguments(*arguments, definition);
  const auto count = count_in(in_force.find(type == policy_subject::stream ? "x-initial-cluster-size"
                                                                           : "x-quorum-initial-group-size"));
  return count > 0 ? odd_count(count) : usual_replica_count;
}

std::optional<unsigned> default_replica_count(const queue_definition& queue, const vhost_policies& policies) {
  if (!queue.durable || queue.owner || queue.of_actor || queue.auto_delete) return std::nullopt;
  if (queue.name == kept_queue) return usual_replica_count;
  const auto arguments = decode_table(std::as_bytes(std::span{queue.arguments}));
  if (!arguments || policy_subject_of(*arguments) != policy_subject::classic_queue) return std::nullopt;
  const auto definition = apply(policies, policy_subject::classic_queue, queue.name).definition;
  if (definition.contains("ha-mode") && mirror_count(definition)) return std::nullopt;
  return usual_replica_count;
}

result<void> check_ha_keys(const field_table& definition) {
  if (const auto count = mirror_count(definition); !count) return count.error();
  return {};
}

result<checked_policy> checked_for_cluster(checked_policy checked) {
  const auto& definition = checked.value.definition;
  const auto count = mirror_count(definition);
  if (!count) return refused("Validation failed\n\n" + count.error().text);
  auto& warnings = checked.warnings;
  std::erase_if(warnings, [](const std::string& one) {
    return one.starts_with("ha-mode ") || one.starts_with("ha-params ") ||
           (one.starts_with("ha-promote-") && !one.starts_with("ha-promote-on-shutdown "));
  });
  if (promotes_always(definition))
    warnings.emplace_back(
        "a queue that is promoted may lack confirmed messages until its other replicas are back, and it is "
        "promoted "
        "only while a majority of the cluster's nodes runs: with three replicas, that takes five nodes");
  if (*count < replica_count_max && *count % 2 == 0)
    warnings.push_back("ha-params is rounded up to " + std::to_string(*count + 1) +
                       ": a majority needs an odd number of replicas");
  if (const auto* mode = definition.find("ha-mode"); mode != nullptr && as_string(*mode) == "nodes")
    warnings.emplace_back("ha-params only says how many replicas there are: the cluster chooses their nodes");
  return checked;
}

}  // namespace posthorn

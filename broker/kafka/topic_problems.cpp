#include "broker/kafka/topic_problems.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/gateway_links.hpp"
#include "broker/kafka/mailbox_call.hpp"
#include "broker/queues/vhost.hpp"
#include "mailbox/routing/topic_config.hpp"
#include "mailbox/routing/topics.hpp"

#include <map>
#include <optional>

namespace posthorn {

void find_topic_problems(const node_context& node, const std::vector<std::shared_ptr<vhost_port>>& vhosts,
                         std::vector<problem>& out) {
  const auto* const links = node.others != nullptr ? node.others->kafka_gateways() : nullptr;
  std::optional<cluster_outline> cluster;
  const auto majority_of = [&](const queue_definition& partition) {
    if (!cluster) cluster = links != nullptr ? links->outline() : cluster_outline{};
    return cluster->voters[partition.group].size() / 2 + 1;
  };
  for (const auto& vhost : vhosts) {
    const auto where = vhost->snapshot();
    std::map<std::string, problem> by_setting;
    where->for_each_topic([&](const exchange_state& exchange) {
      const auto& name = exchange.definition.name;
      if (exchange.topic->config.empty()) return;
      const auto first = kafka::find_partition(*where, name, 0);
      if (!first || !leading_port(*first)) return;
      for (const auto& setting : kafka::ineffective_settings(*exchange.topic, majority_of(*first))) {
        const auto [listed, is_new] = by_setting.try_emplace(setting.name);
        if (is_new) {
          listed->second = {
              .what = problem_kind::topic_setting,
              .path = name,
              .reason = setting.name + " of topic " + in_quotes(name) + " has no effect: " + setting.why,
              .vhost = where->vhost()};
        } else {
          ++listed->second.count;
        }
      }
    });
    for (auto& [setting, one] : by_setting) out.push_back(std::move(one));
  }
}

}  // namespace posthorn

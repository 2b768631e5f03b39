#include "gateway/kafka/partitions.hpp"

#include "gateway/kafka/brokers.hpp"
#include "gateway/kafka/hub.hpp"
#include "mailbox/routing/topics.hpp"

namespace posthorn::kafka {

found_partition access_partition(call& c, std::string_view topic, std::int32_t index,
                                 std::optional<permission> needed) {
  // This is repeated for each partition of a topic, so an impossibly long name is not even matched.
  if (topic.size() > envelope::name_size_max) return {.error = error_code::unknown_topic_or_partition};
  if (!(needed ? c.may(*needed, topic) : c.may_describe(topic)))
    return {.error = error_code::topic_authorization_failed};
  if (auto stream = find_partition(c.snapshot(), topic, index)) return {std::move(stream)};
  return {.error = c.is_current() ? error_code::unknown_topic_or_partition : error_code::not_leader};
}

void ask_partition_at(call& c, node_number node, const queue_definition& partition, partition_request request,
                      std::function<void(partition_answer)> then) {
  if (node == c.shared().node.number) return call_partition(partition, std::move(request), std::move(then));
  c.shared().peers.ask(
      node, peer_partition_call{c.vhost().name(), partition.name, partition.id, std::move(request)},
      std::move(then));
}

void ask_partition(call& c, const queue_definition& partition, partition_request request,
                   std::function<void(partition_answer)> then) {
  ask_partition_at(c, broker_view{c}.target_of(partition), partition, std::move(request), std::move(then));
}

}  // namespace posthorn::kafka

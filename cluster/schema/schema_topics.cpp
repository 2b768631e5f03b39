// The schema deals the partitions of Kafka topics over the nodes.
#include "cluster/schema/schema.hpp"
#include "mailbox/routing/topics.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::cluster {

// The nodes get the new partitions in turn, beginning with those that have the fewest.
command_outcome schema::change_topic(shared_vhost& in, declare_exchange command, placement by,
                                     node_number from, schema_effects& out) {
  if (image_.protocol < topic_protocol || command.topic_id.empty()) {
    // An older member has proposed this. Older members use up an id before they reject it, and all must agree.
    ++image_.last_mailbox;
    return {
        refusal{refusal::kind::precondition_failed, "unknown exchange type " + quoted_name(command.type)}};
  }
  auto homes = by.homes.empty() ? std::vector{from} : by.homes;
  std::sort(homes.begin(), homes.end(), [this](node_number a, node_number b) {
    return std::pair{partition_counts_[a], a} < std::pair{partition_counts_[b], b};
  });
  const auto count = static_cast<std::size_t>(kafka::requested_partitions(command));
  command.partition_ids.clear();
  for (std::size_t i = 0; i < count; ++i)
    command.partition_ids.push_back(
        mailbox_at(homes[i % homes.size()], id_source::schema, image_.last_mailbox + 1 + i));
  topology::changes made;
  auto refused = decide(in.where, access_.find_vhost(in.where.vhost()).get(), std::move(command), made);
  by.is_partition = true;
  for (auto& one : made) {
    if (auto* partition = std::get_if<queue_added>(&one)) {
      ++image_.last_mailbox;
      place(in, *partition, by, out);
    }
    note(in, {one}, out);  // The group of the next partition depends on the loads.
  }
  return {std::move(refused), !made.empty()};
}

}  // namespace posthorn::cluster

#include "broker/queues/reservations/link_positions.hpp"

#include "broker/queues/reservations/link_parcels.hpp"
#include "mailbox/kafka/leader_epoch.hpp"
#include "mailbox/message/link_parcel.hpp"
#include "mailbox/message/outbox_ids.hpp"

#include <algorithm>

namespace posthorn {
namespace {

constexpr unsigned link_name_shift = 51, link_identity_shift = 33;

// The remainders of primes depend on all bits of a hash. The name's part is never 0, which means "no position".
std::uint64_t link_source_bits(const queue_port& source, std::string_view identity) {
  const auto& name = source.origin->name;
  return (lasting_hash(name) % 2039 + 1) << link_name_shift |
         lasting_hash(std::string{identity} + name) % 262'139 << link_identity_shift;
}

std::uint64_t link_source_bits(const queue_port& stream) {
  return link_source_bits(stream, std::to_string(stream.id.value));
}

std::uint64_t link_source_bits(const queue_port& partition, const kafka::topic_id& topic) {
  return link_source_bits(partition,
                          std::string_view{reinterpret_cast<const char*>(topic.data()), topic.size()});
}

bool is_older_parcel_id(std::uint64_t id) noexcept { return (id >> 32U & 1U) != 0; }

// Adding this to a time of the node gives one that all replicas agree on, and that ignores changes of the wall clock.
std::int64_t link_time_ahead(const node_context& node) noexcept {
  return node.clock.is_cluster_time_detached() ? node.clock.cluster_ahead() : 0;
}

// Returns the offset up to which the records that existed in this epoch have survived.
std::uint64_t surviving_end(const kafka::partition_log& log, std::int64_t epoch) {
  for (const auto& one : log.state().epochs) {
    if (one.value > epoch) return static_cast<std::uint64_t>(one.offset);
  }
  return static_cast<std::uint64_t>(log.end());
}

}  // namespace

std::uint64_t stream_parcel_id(const queue_port& stream) {
  const auto& node = stream.origin->node;
  return link_source_bits(stream) | static_cast<std::uint32_t>((node.now() + link_time_ahead(node)) / 1000);
}

std::uint64_t partition_parcel_id(const queue_port& partition, const kafka::topic_id& topic,
                                  const kafka::partition_log& log) {
  return link_source_bits(partition, topic) | static_cast<std::uint32_t>(log.state().epoch());
}

void resume_in_stream(const queue_port& stream, std::int64_t oldest_arrival, consume& wanted) {
  // One second for the rounding, and one for the clocks of different leaders.
  constexpr std::int64_t tolerance = 2000;
  const auto& link = *wanted.link;
  if (is_older_parcel_id(link.parcel)) return resume_link(stream, wanted);
  const auto difference = link.parcel ^ link_source_bits(stream);
  if (difference >> link_name_shift != 0) return;
  const auto& node = stream.origin->node;
  const auto delivered_at =
      static_cast<std::int64_t>(link.parcel & UINT32_MAX) * 1000 - link_time_ahead(node);
  const auto last = stream.last_sequence.load();
  // A restore or recovery changes the mailbox id. It also leaves a gap, which ends at its date in microseconds.
  const bool has_later_gap =
      static_cast<std::int64_t>(last / 1000) + tolerance >= node.clock.date_of(delivered_at);
  // A new store uses mailbox ids again, but all its messages are younger than the delivery.
  const bool is_same = (difference >> link_identity_shift == 0 || has_later_gap) &&
                       oldest_arrival <= delivered_at + tolerance && link.position <= last;
  start_link_at(wanted, is_same ? link.position : 0);
}

void resume_in_partition(const queue_port& partition, const kafka::topic_id& topic,
                         const kafka::partition_log& log, consume& wanted) {
  const auto& link = *wanted.link;
  if (link.parcel == mailbox_parcel_id(partition))
    return start_link_at(wanted, std::min(link.position, surviving_end(log, kafka::dated_epoch_min)));
  if (is_older_parcel_id(link.parcel))
    return resume_link(partition, wanted, sequence{static_cast<std::uint64_t>(log.end())});
  const auto difference = link.parcel ^ link_source_bits(partition, topic);
  if (difference >> link_name_shift != 0) return;
  if (difference >> link_identity_shift != 0) return start_link_at(wanted, 0);
  const auto epoch = static_cast<std::int64_t>(link.parcel & UINT32_MAX);
  start_link_at(wanted, std::min(link.position, surviving_end(log, epoch)));
}

}  // namespace posthorn

// Decides where an exactly-once link continues in a stream or partition that may have lost messages, or been replaced.
//
// The destination stores a position and the id of the parcel that brought it. The id says what the position refers to:
//
//   bits 51 to 61   a hash of the name
//   bits 33 to 50   a hash of the name with the stream's mailbox id, or with the topic's id
//   bit  32         0. It is 1 in the ids of link_parcels.hpp, which a destination may still have stored.
//   bits 0 to 31    a stream's time of the delivery in seconds, or a partition's leader epoch
//
// Threads   plain functions.
#pragma once

#include "broker/queues/queue_port.hpp"
#include "mailbox/kafka/partition_log.hpp"
#include "mailbox/routing/topic_definition.hpp"

namespace posthorn {

// These return the parcel id for a delivery that is made now.
[[nodiscard]] std::uint64_t stream_parcel_id(const queue_port& stream);
[[nodiscard]] std::uint64_t partition_parcel_id(const queue_port& partition, const kafka::topic_id& topic,
                                                const kafka::partition_log& log);

// These make the link's consumer start at the first message that its destination lacks. They change nothing if the
// destination has no position for this name. `oldest_arrival` is 0 for an empty stream.
void resume_in_stream(const queue_port& stream, std::int64_t oldest_arrival, consume& wanted);
void resume_in_partition(const queue_port& partition, const kafka::topic_id& topic,
                         const kafka::partition_log& log, consume& wanted);

}  // namespace posthorn

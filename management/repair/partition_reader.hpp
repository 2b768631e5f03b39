// Reads a Kafka partition that runs on this node, for the routes that browse queues and streams.
//
// Threads   a background job's: the functions block.
#pragma once

#include "management/views/stream_view.hpp"

#include <string>

namespace posthorn {

// Returns the records from this offset on, as an AMQP consumer gets them. The list is empty if no committed one follows.
[[nodiscard]] result<std::vector<http::stream_entry>> read_partition(const queue_definition& partition,
                                                                     std::uint64_t offset,
                                                                     std::size_t count_max);
// Returns the offset of the first record whose timestamp is `date` or later, or else the stable offset.
[[nodiscard]] result<std::uint64_t> partition_offset_at(const queue_definition& partition, std::int64_t date);

// Returns the error text for a request that purges, moves or deletes this partition.
[[nodiscard]] std::string partition_stays_whole(std::string_view name);

}  // namespace posthorn

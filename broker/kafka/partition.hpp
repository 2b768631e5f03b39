// The actor of one partition of a Kafka topic. It stands behind the port of a stream, and alone assigns offsets.
//
// Receives  the calls of partition_calls.hpp, the steps of transaction_calls.hpp, and the messages of a stream
//           (broker/queues/stream.hpp).
// Sends     write_batch  to the journal, one at a time: batches, the partition's records, and the messages of its feeds.
// Start     It reads the list of its segments, and no batch.
#pragma once

#include "broker/queues/queue_port.hpp"

#include <memory>

namespace posthorn::kafka {

[[nodiscard]] std::unique_ptr<mailbox_logic> make_partition_logic(queue_port& port,
                                                                  const recovered_mailbox& recovered);

}  // namespace posthorn::kafka

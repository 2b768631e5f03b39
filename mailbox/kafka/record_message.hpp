// Converts between Kafka's records and the broker's messages, as docs/broker/kafka.md describes.
#pragma once

#include "mailbox/kafka/record_batch.hpp"
#include "mailbox/message/field_table.hpp"

#include <optional>
#include <string>

namespace posthorn::kafka {

// A feed's messages are persistent, and name their partition and offset.
struct feed_marks {
  std::string partition;
  std::string type{};          // From x-type; empty if the binding has none.
  bool is_for_actors = false;  // The messages name the partition as their sender: see sender_stamp.hpp.
};

// `batch` is the one that contains the record.
[[nodiscard]] envelope_ptr message_of_record(std::string_view topic, const log_batch& batch,
                                             const record_view& record,
                                             const std::optional<feed_marks>& feed = {});

// Appends the message as a record with the batch's base timestamp. `as_json` converts headers that are not text.
void append_message(std::string& records, std::int32_t offset_delta, const envelope& message,
                    std::string (*as_json)(const field_value&));

}  // namespace posthorn::kafka

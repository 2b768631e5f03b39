// Reads the partitions of a store, replicated or not. Every read includes all batches that a journal has answered.
// Results are decrypted, and sizes of batches count without their encryption.
//
// Threads   any.
#pragma once

#include "base/result.hpp"
#include "mailbox/kafka/log_write.hpp"

#include <map>
#include <string>
#include <vector>

namespace posthorn {

class store;

// Returns all `mailbox_record`s of a mailbox, by key.
[[nodiscard]] result<std::map<std::string, std::string>> read_mailbox_records(const store& from,
                                                                              mailbox_id mailbox);

// Returns the segments in the order of their names. It opens no file.
[[nodiscard]] result<std::vector<kafka::segment_summary>> list_segments(const store& from,
                                                                        mailbox_id partition);

// Blocks on the disk. The result is empty if no batch meets the conditions, or if the segment was dropped.
// `corrupted`: the file is damaged or missing, and a replica is marked for repair. `overloaded`: try again.
// An altered ciphertext is damage, but an error that `is_unknown_key` is not.
[[nodiscard]] result<std::vector<kafka::log_batch>> read_segment(const store& from, mailbox_id partition,
                                                                 const kafka::segment_read& request);

}  // namespace posthorn

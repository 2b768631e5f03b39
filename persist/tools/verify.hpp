// Reads every record of a store that no node is using, and says what is wrong with it. Writes nothing.
//
// Errors   `refused`: it cannot be looked at (in use, not there, of a newer version). Damage is part of the
//          report. Damage that makes LMDB itself stumble ends the process: callers stand behind a `damage_guard`.
#pragma once

#include "base/result.hpp"

#include <cstdint>
#include <filesystem>
#include <functional>
#include <map>
#include <string>
#include <vector>

namespace posthorn {

class key_ring;

// Two replicas that were stopped in order at the same index have the same count and checksum.
struct replica_summary {
  std::uint64_t index = 0, messages = 0;
  std::uint64_t checksum =
      0;  // covers the mailbox, the sequence and the bytes of each message, and all segments

  friend bool operator==(const replica_summary&, const replica_summary&) = default;
};

struct verify_report {
  std::uint32_t version = 0;
  std::uint64_t exchanges = 0, queues = 0, bindings = 0;
  std::uint64_t messages = 0, message_bytes = 0;  // bytes of bodies
  std::uint64_t actors = 0, timers = 0;
  std::uint64_t actor_events = 0;  // in the histories of actors
  std::uint64_t tree_events = 0;   // of the tree of actors
  std::uint64_t access = 0;        // records of users and virtual hosts
  std::uint64_t seen = 0;          // messages that exchanges remember, because nothing passes them twice
  std::uint64_t transient = 0;     // go at the next start
  std::uint64_t to_be_erased = 0;  // records of messages that are gone
  std::uint64_t unfinished = 0;    // messages cut off while they were written: go at the next start
  std::uint64_t logged = 0;        // commits that the next start takes out of the log
  std::map<std::uint64_t, replica_summary> replicas;  // by the number of their group
  std::uint64_t problem_count = 0;
  std::vector<std::string> problems;              // the first hundred
  std::uint64_t actor_entries = 0;                // of the maps and indexes of actors
  std::uint64_t segments = 0, segment_bytes = 0;  // of partitions, without the batches in the log
  std::uint64_t encrypted = 0, decrypted = 0;     // of `messages`; decrypting checks the tag

  [[nodiscard]] bool clean() const noexcept { return problem_count == 0; }
};

// `on_progress` is called now and then, with how many records were read, and how many there are.
[[nodiscard]] result<verify_report> verify(
    const std::filesystem::path& directory,
    const std::function<void(std::uint64_t read, std::uint64_t all)>& on_progress = {});
// Also checks the tags of encrypted records, unless `keys` is null. It has the master keys, and gets the store's keys.
[[nodiscard]] result<verify_report> verify(
    const std::filesystem::path& directory,
    const std::function<void(std::uint64_t read, std::uint64_t all)>& on_progress, key_ring* keys);

}  // namespace posthorn

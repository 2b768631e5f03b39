// One output of an actor or a run: a log of JSON values among the actor's entries (docs/internals/store.md).
//
// A log is a *head* and numbered *chunks*. A chunk has the values of one write, or retracts those of one attempt. Chunks
// are appended at the end, and the limits erase them at the start.
//
// A cursor names a place in a chunk by the chunk's random tag. After a restore or a reused id, the chunk of that number has
// another tag, so the reader is told to start again. The head's epoch is part of each cursor, and a new one has the same effect.
//
// Ownership   lives as long as one turn.
// Threads     the actor's.
#pragma once

#include "access/output_rule.hpp"
#include "durable/state/actor_entries.hpp"

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace posthorn::outputs {

inline constexpr std::size_t cursor_size_max = 100;

// The step of a run that has written a chunk. It is empty for the turn of an actor.
struct chunk_origin {
  std::uint32_t step = 0;
  std::uint64_t continuations = 0;
};

class output_log {
public:
  // `now` is by the node's clock for durations.
  output_log(node_context& node, actor_entries& entries, std::string_view name, std::int64_t now);

  // Returns a number that no attempt in this log has.
  [[nodiscard]] std::uint64_t new_attempt() const noexcept { return head_.next; }
  // The values must be valid JSON.
  void append(std::span<const std::string_view> values, std::uint64_t attempt, chunk_origin origin,
              const output_rule& rule);
  void retract(std::uint64_t attempt, chunk_origin origin);
  // Erases the chunks that are too old.
  void expire(const output_rule& rule);
  // Returns the time at which `expire` has work, unless a timer is already set for that. The caller must set the timer.
  [[nodiscard]] std::optional<std::int64_t> take_timer(const output_rule& rule);
  // Erases the chunks of these origins, unless all their values are retracted. Readers then start again.
  void discard(const std::function<bool(const chunk_origin&)>& is_discarded);

  // Returns the events after the cursor as a JSON array, or an empty string if there are none. `end` is the state of a run
  // that has ended, or empty.
  [[nodiscard]] std::string read(std::string_view after, std::string_view end) const;

private:
  struct head {
    std::uint64_t epoch = 0, next = 1, size = 0, trimmed_number = 0, trimmed_tag = 0;
    std::uint32_t trimmed_count = 0;
    bool has_timer = false;
  };
  struct chunk;
  struct position;

  [[nodiscard]] std::string key_of(std::uint64_t number) const;
  [[nodiscard]] std::optional<chunk> first_from(std::uint64_t number) const;
  // Visits the chunks from this number on, until `visit` returns false.
  void each_from(std::uint64_t number, const std::function<bool(const chunk&)>& visit) const;
  [[nodiscard]] bool is_valid(const position& place) const;
  void add_chunk(std::string_view lines, std::uint32_t count, std::uint64_t attempt, chunk_origin origin);
  void trim(const chunk& oldest);
  void save();

  node_context& node_;
  actor_entries& entries_;
  const std::string prefix_;
  const std::int64_t now_;
  head head_;
};

}  // namespace posthorn::outputs

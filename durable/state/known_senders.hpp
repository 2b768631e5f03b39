// Records which numbered messages from external senders one actor has handled, so that a resent message is
// not handled twice. docs/reference/service-api.md describes the headers and the limits, and
// docs/internals/store.md the format on disk.
//
// A number is recorded only with a successful turn, and numbers may arrive in any order. Forgetting a number
// can therefore let a duplicate through, but never loses a message.
//
// It contains the most recent senders. The actor stores the line of an evicted one as an entry.
//
// Threads   a plain value.
#pragma once

#include "base/result.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

// A sender numbers its messages to one actor from 1, under a name that it uses for no other actor and in no
// other run.
struct sender_number {
  static constexpr std::string_view sender_header = "x-once-sender", number_header = "x-once-number";
  static constexpr std::size_t sender_size_max = 64;

  std::string sender;
  std::uint64_t number = 0;
};

// Returns nullopt if the message has neither header, and `refused` if it has only one, or an invalid value.
[[nodiscard]] result<std::optional<sender_number>> sender_number_of(std::span<const std::byte> properties);

class known_senders {
public:
  // Beyond these limits, the least recently seen sender, or the lowest range of numbers, is evicted.
  static constexpr std::size_t count_max = 256, runs_max = 32;
  static constexpr std::int64_t silence_max = std::int64_t{24} * 3600 * 1000;  // milliseconds

  // Removes its own lines from those that are stored with an actor's state, and leaves the others.
  explicit known_senders(std::vector<std::string>& lines);
  void append_to(std::vector<std::string>& lines) const;

  [[nodiscard]] bool has(const sender_number& message) const;
  // Returns the time until which the newest record has to be kept; 0 if there is none.
  [[nodiscard]] std::int64_t needed_until() const noexcept {
    return senders_.empty() ? 0 : senders_.back().heard_at + silence_max;
  }
  [[nodiscard]] bool empty() const noexcept { return senders_.empty(); }
  [[nodiscard]] bool has_sender(std::string_view name) const;

  struct evicted_sender {
    std::string name, line;
    std::int64_t needed_until = 0;
  };
  // The message must not be recorded already. Returns nullopt unless it evicts a sender that is still needed.
  std::optional<evicted_sender> add(const sender_number& message, std::int64_t now);
  // Takes back the line of an evicted sender. Call `add` for that sender next.
  void restore(const std::string& line);

private:
  struct run {
    std::uint64_t first = 0, last = 0;
  };
  struct sender {
    std::string name;
    std::int64_t heard_at = 0;
    std::vector<run> runs;  // in order, with gaps between them
  };

  [[nodiscard]] static std::string line_of(const sender& one);

  std::vector<sender> senders_;  // the most recently seen sender is last
};

}  // namespace posthorn

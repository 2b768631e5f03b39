// Which numbered messages of senders outside have had their turn in one actor, so that a message that is sent again has no second.
// docs/actors-reference.md has the headers and the limits, docs/store.md the form on disk.
//
// A number is noted only with a turn that went well, and the order of the numbers does not matter. So whatever is forgotten lets a
// copy through, and never costs a message.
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

// A sender counts its messages to one actor from 1, under a name that it uses for no other actor and in no other run.
struct sender_number {
  static constexpr std::string_view sender_header = "x-once-sender", number_header = "x-once-number";
  static constexpr std::size_t sender_size_max = 64;

  std::string sender;
  std::uint64_t number = 0;
};

// Nothing: the message has neither header. `refused`: it has only one, or one with a wrong value.
[[nodiscard]] result<std::optional<sender_number>> sender_number_of(std::span<const std::byte> properties);

class known_senders {
public:
  // Beyond these limits, the sender that was silent for longest is forgotten, and so is the lowest run of numbers.
  static constexpr std::size_t count_max = 256, runs_max = 32;
  static constexpr std::int64_t silence_max = std::int64_t{24} * 3600 * 1000;  // milliseconds

  // Takes its own lines out of those that stand with an actor's state, and leaves the others.
  explicit known_senders(std::vector<std::string>& lines);
  void append_to(std::vector<std::string>& lines) const;

  [[nodiscard]] bool has(const sender_number& message) const;
  // The message is not among those that it has.
  void add(const sender_number& message, std::int64_t now);

private:
  struct run {
    std::uint64_t first = 0, last = 0;
  };
  struct sender {
    std::string name;
    std::int64_t heard_at = 0;
    std::vector<run> runs;  // in order, with gaps between them
  };

  std::vector<sender> senders_;  // the one that was heard last stands last
};

}  // namespace posthorn

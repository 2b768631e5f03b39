// The closed list of reasons for which a message leaves its mailbox. `mailbox::forget` takes one, and nothing else erases a
// message there. Each reason is an acknowledgement, a move, or something that the owner of the message has asked for. A
// message for which none of them holds becomes a dead letter, and stays until its copy has a place.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace posthorn {

enum class departure : std::uint8_t {
  acknowledged,   // by a consumer, or by a delivery that needs no acknowledgement
  finished,       // by a turn, whose effects go with the next batch
  dead_lettered,  // The next batch writes its copy into another queue, which may be that of kept messages.
  expired,        // A TTL has ended, and no dead letter is wanted.
  maxlen,         // It has given way at a length limit, and no dead letter is wanted.
  rejected,       // A consumer has asked for its erasure.
  purged,         // by a client or an operator, or with its entry in the trash
  taken_out,      // An operator has moved or deleted it, or its sender has recalled it.
  duplicate,      // Its queue deduplicates, and has the same message.
  handled,        // Its workflow was told of its failure, and its kind wants no such dead letters.
};
inline constexpr auto departure_names =
    std::to_array<std::string_view>({"acknowledged", "finished", "dead_lettered", "expired", "maxlen",
                                     "rejected", "purged", "taken_out", "duplicate", "handled"});
static_assert(departure_names.size() == static_cast<std::size_t>(departure::handled) + 1);

[[nodiscard]] constexpr bool is_acknowledgement(departure why) noexcept {
  return why == departure::acknowledged || why == departure::finished;
}

// Returns true if the next batch writes what became of the message. Its publisher hears of it no earlier.
[[nodiscard]] constexpr bool is_move(departure why) noexcept {
  return why == departure::finished || why == departure::dead_lettered || why == departure::taken_out ||
         why == departure::handled;
}

struct departure_count {
  departure why = departure::acknowledged;
  std::uint64_t count = 0;

  friend bool operator==(const departure_count&, const departure_count&) = default;
};

}  // namespace posthorn

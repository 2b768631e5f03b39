// The stored state of an actor. posthorn/testing.hpp reads it, so it is apart from the other records and their includes.
#pragma once

#include "mailbox/message/ids.hpp"

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace posthorn {

// The values are stored.
enum class actor_life : std::uint8_t {
  living = 0,
  unborn = 1,     // it has a mailbox, and has handled nothing but queries
  forgotten = 2,  // only its mailbox and its deduplication records remain, for a while
};

// An actor as its last turn left it.
struct actor_state {
  std::string path;
  mailbox_id mailbox{};  // one actor, one mailbox: neither changes while the actor is known
  sequence used{};       // the last sequence of its mailbox that was ever used
  std::uint64_t schema_version = 0;
  std::uint64_t turn = 0;
  std::vector<std::byte> state;          // a flat Cap'n Proto message; may be empty
  std::uint64_t last_event = 0;          // the last event of its history that the state contains; 0: none
  std::uint64_t type = 0;                // the id of the state's schema; 0: unknown
  std::vector<std::string> questions{};  // correlation ids of those that wait for an answer
  actor_life life = actor_life::living;

  // The approximate memory use in bytes.
  [[nodiscard]] std::size_t footprint() const noexcept;

  friend bool operator==(const actor_state&, const actor_state&) = default;
};

}  // namespace posthorn

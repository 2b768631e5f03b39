// One step that a backup of the cluster asks of one node. docs/backup.md says why they come in this order.
//
// Threads   a plain value.
#pragma once

#include <cstdint>
#include <string>

namespace posthorn::http {

struct backup_step {
  // Nodes send each other these numbers.
  enum class action : std::uint8_t {
    hold = 0,      // no parcel leaves or enters the node, for ten seconds at most
    snapshot = 1,  // answers with JSON, which says what the snapshot has
    release = 2,   // fails if the hold has ended by itself
    read = 3,      // answers with some octets of a piece (persist/tools/backup_pieces.hpp)
    close = 4,
  };

  action what = action::close;
  std::uint64_t backup = 0;  // whoever makes the backup chooses it
  // These say what to read.
  std::string part{}, place{};
  std::uint64_t offset = 0;
};

}  // namespace posthorn::http

// One step that a cluster backup requests from one node. docs/operating/backup.md explains the order of the
// steps.
//
// Threads   a plain value.
#pragma once

#include <cstdint>
#include <string>

namespace posthorn::http {

struct backup_step {
  // These numbers are part of the protocol between nodes.
  enum class action : std::uint8_t {
    hold = 0,      // no outbox batch leaves or enters the node, for up to ten seconds
    snapshot = 1,  // replies with JSON that describes the snapshot
    release = 2,   // fails if the hold has already timed out
    read = 3,      // replies with some bytes of a piece (persist/tools/backup_pieces.hpp)
    close = 4,
  };

  action what = action::close;
  std::uint64_t backup = 0;  // an id chosen by the client that makes the backup
  // These say what to read.
  std::string part{}, place{};
  std::uint64_t offset = 0;
};

}  // namespace posthorn::http

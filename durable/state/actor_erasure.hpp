// The arguments and results of the commands `erase` and `find_family` for one actor.
//
// Threads   the actor's, until its command has reported.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace posthorn {

struct actor_erasure {
  std::string erased_parent{};  // This run is erased next, so it must not be notified.
  // The position of the next recorded reply. While the command leaves one here, it has to be repeated.
  std::string position{};

  bool existed = false;
  std::uint64_t message_count = 0, reply_count = 0;
  std::string parent{};  // is empty unless the actor is a run that has started
  std::vector<std::string> children{};
};

}  // namespace posthorn

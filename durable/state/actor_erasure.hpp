// The arguments and results of the commands `erase`, `find_family` and `letters_erased` for one actor.
//
// Threads   the actor's, until its command has reported.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

struct actor_erasure {
  static constexpr std::string_view timer_name = "posthorn.traces";
  // While the dead letters of a forgotten actor are erased, those of the fresh actor have the erasure's id in this header.
  static constexpr std::string_view spared_header = "x-after-forget";

  std::string erased_parent{};  // This run is erased next, so it must not be notified.
  // The position of the next recorded reply. While the command leaves one here, it has to be repeated.
  // For `letters_erased`, it is the id of the erasure.
  std::string position{};

  bool existed = false;
  std::uint64_t message_count = 0, reply_count = 0;
  std::string parent{};  // is empty unless the actor is a run that has started
  std::vector<std::string> children{};
};

}  // namespace posthorn

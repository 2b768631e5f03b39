// The store's knowledge of deliveries of a mailbox's messages. After a stop in order, it is complete: the start that
// follows marks as redelivered only what somebody had. After a crash, it has what came back before; everything else that
// was stored may have been delivered, too. Delivery limits go on counting in both cases.
#pragma once

#include "mailbox/message/ids.hpp"
#include "mailbox/queue/modification.hpp"

#include <cstddef>
#include <cstdint>
#include <vector>

namespace posthorn {

struct past_deliveries {
  // A message that was delivered and came back. Both counts stop at their highest number.
  struct returned_message {
    sequence at{};
    std::uint16_t attempts = 0;  // failed deliveries
    std::uint16_t returns = 0;   // these, and all others
    // It was handed out again, and has not come back: had the node been killed then, that was one failure more.
    bool out = false;
    modification change{};

    // Whether nothing is to be remembered of it any more.
    [[nodiscard]] bool is_nothing() const noexcept {
      return attempts == 0 && returns == 0 && !out && change.empty();
    }
    friend bool operator==(const returned_message&, const returned_message&) = default;
  };
  // No more than so many messages are remembered one by one.
  static constexpr std::size_t returned_max = 65'536;

  sequence doubtful_up_to{};               // all up to here may have been delivered
  std::vector<returned_message> returned;  // in order
  bool interrupted = false;                // the node was killed, and somebody may have held something then

  friend bool operator==(const past_deliveries&, const past_deliveries&) = default;
};

}  // namespace posthorn

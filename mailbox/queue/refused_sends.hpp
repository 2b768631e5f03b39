// Keeps the order of senders that repeat refused messages. While such a message is due to come again, the later ones of its
// sender are refused, too. It ignores messages without a position: see sender_stamp.hpp.
//
// A sender hears of refusals in order, and repeats its messages in order. So it has given up a message if a later one comes
// again first, although that was refused afterwards.
//
// Limits    `count_max` messages. A sender is forgotten if it repeats nothing for `silence_max`.
// Threads   a plain value. Times are in milliseconds.
#pragma once

#include "mailbox/message/sender_stamp.hpp"

#include <cstddef>
#include <cstdint>
#include <map>

namespace posthorn {

class refused_sends {
public:
  static constexpr std::size_t count_max = std::size_t{1} << 17U;
  static constexpr std::int64_t silence_max = 5000;

  [[nodiscard]] bool empty() const noexcept { return senders_.empty(); }
  // Returns true if the message would overtake a refused one. The caller must then refuse it.
  [[nodiscard]] bool must_wait(const sender_stamp& message, std::int64_t now);
  // The message was refused for another reason.
  void on_refused(const sender_stamp& message, std::int64_t now);

private:
  struct waiting_sender {
    std::map<std::uint64_t, std::uint64_t> refusals;  // the number of the last refusal, by position
    std::int64_t heard_at = 0;
  };

  void note(waiting_sender& of, std::uint64_t position);
  void forget_silent(std::int64_t now);

  std::map<std::uint64_t, waiting_sender> senders_;
  std::size_t count_ = 0;
  std::uint64_t last_refusal_ = 0;
  std::int64_t next_check_ = 0;
};

}  // namespace posthorn

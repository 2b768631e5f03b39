// Counts the dead letters of a queue that need attention: those for which `is_handled` is false.
//
// It reads each new letter once. It does not learn which letters leave, so it counts again if the queue has both
// sorts. Each call reads one page at most.
//
// Ownership   a part of the queue's actor.
#pragma once

#include "mailbox/queue/mailbox.hpp"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <span>

namespace posthorn {

class unhandled_letters {
public:
  // Letters that other actors have stored may arrive after later ones.
  void on_arrived(std::span<const loaded_message> letters);
  // Returns the time at which it has to be called again, if any.
  [[nodiscard]] std::optional<std::int64_t> update(const mailbox& box, const mailbox::store_reader& read,
                                                   std::int64_t now);
  [[nodiscard]] std::uint64_t count() const noexcept { return std::max(unhandled_, previous_); }

private:
  void add(const envelope& letter) { ++(is_handled(letter) ? handled_ : unhandled_); }

  sequence next_{};
  std::uint64_t handled_ = 0, unhandled_ = 0;  // before `next_`
  std::uint64_t previous_ = 0;                 // the last result, while it counts again
  std::int64_t recount_at_ = 0;
};

}  // namespace posthorn

// Tells whether a call to one actor has missed its deadline (`requests::begin_by_header`). A call that has begun has
// no deadline. The mailbox counts failed attempts, and this class remembers the other ways to begin: a turn that has
// stashed the call, or a task that a worker has got.
//
// Limits    It has an entry only for a message that is in the mailbox, or newer than the oldest one there.
// Threads   the actor's.
#pragma once

#include "actors/node_clock.hpp"
#include "broker/interfaces/requests.hpp"
#include "mailbox/queue/mailbox.hpp"

#include <cstdint>
#include <set>

namespace posthorn {

// A `deadline` of 0 is never missed.
[[nodiscard]] inline bool is_deadline_over(std::int64_t deadline, const node_clock& clock) {
  return deadline != 0 && clock.is_date_confirmed() && clock.date() >= deadline;
}

class call_deadlines {
public:
  // Returns the deadline that the sender has set, or 0. That of a dead letter has ended.
  [[nodiscard]] static std::int64_t given_in(const requests::options& given) {
    return given.is_dead_letter ? 0 : given.begin_by;
  }
  // Returns the date before which the call must begin, or 0.
  [[nodiscard]] std::int64_t of(const delivery& call, std::int64_t given) const {
    return given == 0 || call.attempts != 0 || call.message->failures() != 0 || begun_.contains(call.at)
               ? 0
               : given;
  }

  // Returns false if the actor has to stay in memory, because it would forget that a call has begun.
  [[nodiscard]] bool empty() const noexcept { return begun_.empty(); }

  void on_begun(sequence at) { begun_.insert(at); }
  void on_ended(sequence at) { begun_.erase(at); }
  // Forgets the calls that have left the mailbox without a turn, as by a purge. `box` may be null.
  void prune(const mailbox* box) {
    if (box != nullptr && !begun_.empty()) begun_.erase(begun_.begin(), begun_.lower_bound(box->oldest()));
  }

private:
  std::set<sequence> begun_;
};

}  // namespace posthorn

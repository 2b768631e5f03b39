// The actors that hear of the locks in the model test of sagas, and the checks of their notes.
#pragma once

#include "posthorn/durable.hpp"
#include "tests/simulator/saga_ledger.hpp"

#include <boost/json/value.hpp>

#include <algorithm>
#include <stdexcept>

namespace saga_model {

// `balance` is the highest number of a note. `transfers` counts the notes that have skipped a number.
// After a retry or a reset, a run repeats numbers. It never skips one.
inline posthorn::durable<bank::Account> diary_kind(dice& random) {
  return posthorn::durable<bank::Account>("diary").on<lock_note>(
      [&random](posthorn::turn<bank::Account>& turn, lock_note::Reader note) {
        if (turn.attempts() == 0 && random.one_in(3)) throw std::runtime_error{"the turn fails"};
        const std::int64_t number = note.getAfter(), highest = turn.state().getBalance();
        if (number > highest + 1) turn.state().setTransfers(turn.state().getTransfers() + 1);
        turn.state().setBalance(std::max(number, highest));
      });
}

// The notes in the history of a run.
struct sent_notes {
  explicit sent_notes(const boost::json::value& run) {
    for (const auto& step : run.at("steps").as_array()) {
      if (step.at("kind") != "send") continue;
      ++count;
      held_locks += step.at("input").at("body").at("period").to_number<unsigned>() == 0 ? 1 : -1;
    }
  }

  void check_diary(ledger& book, const request& body, bank::Account::Reader diary) const {
    if (diary.getTransfers() != 0) book.report("a message has overtaken another", body);
    if (diary.getBalance() < count) book.report("a message of a run is lost", body);
  }
  void check_locks(ledger& book, const request& body) const {
    if (held_locks != 0) book.report("a run has ended with a lock", body);
  }

  std::int64_t count = 0, held_locks = 0;
};

}  // namespace saga_model

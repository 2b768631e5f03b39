// Compares the messages that leave the source during one `finish` with those that its links deliver here.
//
// The source has no exact counter of removed messages, so "left" is the decrease of its backlog. Messages that
// are published there meanwhile, and duplicates, can therefore hide a loss.
//
// Threads   a plain value.
#pragma once

#include "cli/migrate/backlog.hpp"

namespace posthorn::migration {

class tally {
public:
  struct totals {
    std::uint64_t left = 0, arrived = 0;
    // A sentence for each queue that more messages left than arrived. They have vanished if a link returned some.
    std::vector<std::string> vanished{}, unexplained{};
  };

  void add(const backlog& now);
  // Call this when shovels that have stopped moving are deleted. They return the messages that they hold.
  void on_stalled();

  // Returns true if a shortfall is so new that the counters of the queue's links may only be late.
  [[nodiscard]] bool is_unsettled(const object_name& queue) const;
  [[nodiscard]] bool is_unsettled() const;
  // Returns true while the source does not show all returned messages as ready.
  [[nodiscard]] bool awaits_returns() const;
  [[nodiscard]] totals sum() const;

private:
  struct account {
    queue_backlog last{};
    std::uint64_t at_start = 0, arrived = 0;
    unsigned short_readings = 0;  // in a row, with an empty source
    bool has_returned = false, has_lost_count = false;

    [[nodiscard]] std::uint64_t shortfall() const noexcept;
  };

  std::map<object_name, account> accounts_;
  bool is_stalled_ = false;
};

}  // namespace posthorn::migration

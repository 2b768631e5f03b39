// The steps that a coordinator has to deliver to participants. It repeats each until the reply is not `wait`.
//
// Threads   a plain value. Times are in milliseconds.
#pragma once

#include "mailbox/kafka/transaction_limits.hpp"
#include "mailbox/kafka/transaction_steps.hpp"

#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

namespace posthorn::kafka {

struct outgoing_step {
  std::uint64_t ticket = 0;
  participant_name to{};
  step_request request{};
};

class step_queue {
public:
  // Tickets start after `last_ticket`. A random start keeps late replies to an earlier queue from matching.
  explicit step_queue(std::uint64_t last_ticket) noexcept : last_ticket_{last_ticket} {}

  // The step replaces an earlier one of this producer to this participant.
  void push(const participant_name& to, const step_request& request, std::int64_t now);
  // The caller reports one reply for each returned step.
  [[nodiscard]] std::vector<outgoing_step> take_due(std::int64_t now);
  // Returns the step that the reply completes, or nullopt if it was replaced or has to be repeated.
  [[nodiscard]] std::optional<outgoing_step> on_reply(std::uint64_t ticket, step_result result,
                                                      std::int64_t now);
  // Returns when `take_due` may have a step, or INT64_MAX.
  [[nodiscard]] std::int64_t next_deadline() const noexcept;

private:
  struct entry {
    outgoing_step step{};
    std::int64_t due = 0, delay = transaction_limits::retry_delay_min;
  };

  struct destination {
    std::size_t in_flight = 0;
    std::set<std::uint64_t> blocked{};  // These tickets are due, and wait for a reply to another step.
  };

  // Frees the slot of one step in flight.
  void release(const participant_name& to);

  std::uint64_t last_ticket_;
  std::map<std::uint64_t, entry> entries_;
  std::map<std::pair<std::int64_t, participant_name>, std::uint64_t>
      tickets_;                                              // By producer and participant.
  std::set<std::pair<std::int64_t, std::uint64_t>> unsent_;  // Due times and tickets.
  std::map<std::uint64_t, participant_name> in_flight_;      // It includes replaced steps.
  std::map<participant_name, destination> destinations_;
};

}  // namespace posthorn::kafka

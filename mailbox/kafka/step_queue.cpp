#include "mailbox/kafka/step_queue.hpp"

#include <algorithm>

namespace posthorn::kafka {

void step_queue::push(const participant_name& to, const step_request& request, std::int64_t now) {
  auto& ticket = tickets_[{request.producer.id, to}];
  if (const auto replaced = entries_.extract(ticket)) unsent_.erase({replaced.mapped().due, ticket});
  ticket = ++last_ticket_;
  entries_.emplace(ticket, entry{{ticket, to, request}, now});
  unsent_.emplace(now, ticket);
}

std::vector<outgoing_step> step_queue::take_due(std::int64_t now) {
  std::vector<outgoing_step> out;
  while (next_deadline() <= now) {
    const auto ticket = unsent_.extract(unsent_.begin()).value().second;
    in_flight_.insert(ticket);
    out.push_back(entries_.at(ticket).step);
  }
  return out;
}

std::optional<outgoing_step> step_queue::on_reply(std::uint64_t ticket, step_result result,
                                                  std::int64_t now) {
  const auto found = entries_.find(ticket);
  if (in_flight_.erase(ticket) == 0 || found == entries_.end()) return std::nullopt;
  auto& one = found->second;
  if (result == step_result::wait) {
    one.due = now + one.delay;
    one.delay = std::min(2 * one.delay, transaction_limits::retry_delay_max);
    unsent_.emplace(one.due, ticket);
    return std::nullopt;
  }
  tickets_.erase({one.step.request.producer.id, one.step.to});
  return std::move(entries_.extract(found).mapped().step);
}

std::int64_t step_queue::next_deadline() const noexcept {
  const bool can_send = !unsent_.empty() && in_flight_.size() < transaction_limits::steps_in_flight_max;
  return can_send ? unsent_.begin()->first : INT64_MAX;
}

}  // namespace posthorn::kafka

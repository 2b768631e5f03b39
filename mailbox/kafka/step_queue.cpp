#include "mailbox/kafka/step_queue.hpp"

#include <algorithm>

namespace posthorn::kafka {

void step_queue::push(const participant_name& to, const step_request& request, std::int64_t now) {
  auto& ticket = tickets_[{request.producer.id, to}];
  if (const auto replaced = entries_.extract(ticket)) unsent_.erase({replaced.mapped().due, ticket});
  if (const auto busy = destinations_.find(to); busy != destinations_.end())
    busy->second.blocked.erase(ticket);
  ticket = ++last_ticket_;
  entries_.emplace(ticket, entry{{ticket, to, request}, now});
  unsent_.emplace(now, ticket);
}

std::vector<outgoing_step> step_queue::take_due(std::int64_t now) {
  std::vector<outgoing_step> out;
  while (next_deadline() <= now) {
    const auto ticket = unsent_.extract(unsent_.begin()).value().second;
    const auto& step = entries_.at(ticket).step;
    auto& to = destinations_[step.to];
    if (to.in_flight == transaction_limits::steps_in_flight_max) {
      to.blocked.insert(ticket);
      continue;
    }
    ++to.in_flight;
    in_flight_.emplace(ticket, step.to);
    out.push_back(step);
  }
  return out;
}

std::optional<outgoing_step> step_queue::on_reply(std::uint64_t ticket, step_result result,
                                                  std::int64_t now) {
  const auto sent = in_flight_.extract(ticket);
  if (!sent) return std::nullopt;
  release(sent.mapped());
  const auto found = entries_.find(ticket);
  if (found == entries_.end()) return std::nullopt;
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

void step_queue::release(const participant_name& to) {
  auto& one = destinations_.at(to);
  --one.in_flight;
  if (!one.blocked.empty()) {
    const auto ticket = one.blocked.extract(one.blocked.begin()).value();
    unsent_.emplace(entries_.at(ticket).due, ticket);
  } else if (one.in_flight == 0) {
    destinations_.erase(to);
  }
}

std::int64_t step_queue::next_deadline() const noexcept {
  return unsent_.empty() ? INT64_MAX : unsent_.begin()->first;
}

}  // namespace posthorn::kafka

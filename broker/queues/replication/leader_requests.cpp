#include "broker/queues/replication/leader_requests.hpp"

#include "broker/queues/removed_queue.hpp"
#include "broker/queues/salvaged_state.hpp"

#include <algorithm>
#include <utility>
#include <variant>

namespace posthorn {

namespace {

template <class... Kinds>
bool is_message_of(const queue_message& message) noexcept {
  return (std::holds_alternative<Kinds>(message) || ...);
}

}  // namespace

bool leader_requests::looks(const queue_message& message) const noexcept {
  if (const auto* held = std::get_if<answer_held>(&message))
    return std::ranges::any_of(held->message_grants,
                               [](const message_grant& one) { return one.report.drains; });
  if (port_.stream) return is_message_of<consume>(message);
  return is_message_of<consume, cancel_consumer, fetch_message, inspect_queue, purge_queue, delete_queue>(
      message);
}

// A purge must not take later messages, and a new consumer must not miss them.
bool leader_requests::stops_publishes(const queue_message& message) const noexcept {
  return is_message_of<publish_batch, purge_queue, repair>(message) ||
         (port_.stream && is_message_of<consume>(message));
}

bool leader_requests::holds_back(queue_message& message, sequence unwritten) {
  if (is_message_of<journal_written, journal_unwritten, journal_lead_lost, finish_queue, queue_removed_now>(
          message))
    return false;
  if (!is_open_) {
    is_open_ = is_message_of<take_over>(message);
    if (is_open_) return false;
  } else if (is_message_of<arrived>(message) ||
             (stopper_count_ == 0 && is_message_of<publish_batch>(message)) ||
             (waiting_.empty() && (!looks(message) || last() < unwritten))) {
    return false;
  }
  const auto behind = stopper_count_ == 0 ? std::optional{last()} : std::nullopt;
  if (stops_publishes(message)) ++stopper_count_;
  waiting_.push_back({std::move(message), behind});
  return true;
}

queue_message* leader_requests::take_next(sequence unwritten) {
  taken_.reset();
  if (!is_open_ || waiting_.empty()) return nullptr;
  auto& first = waiting_.front();
  if (!first.behind) first.behind = last();
  if (looks(first.message) && unwritten <= *first.behind) return nullptr;
  if (stops_publishes(first.message)) --stopper_count_;
  taken_ = std::move(first.message);
  waiting_.pop_front();
  return &*taken_;
}

void leader_requests::salvage(salvaged_state& into) {
  into.is_open = is_open_;
  into.failed = std::exchange(taken_, std::nullopt);
  for (; !waiting_.empty(); waiting_.pop_front()) into.waiting.push_back(std::move(waiting_.front().message));
}

void leader_requests::answer_as_removed() {
  for (; !waiting_.empty(); waiting_.pop_front())
    std::visit(removed_queue{port_.described}, waiting_.front().message);
}

void leader_requests::drop() {
  for (; !waiting_.empty(); waiting_.pop_front()) port_.drop_silently(waiting_.front().message);
}

}  // namespace posthorn

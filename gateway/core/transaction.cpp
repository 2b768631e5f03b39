#include "gateway/core/transaction.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::gateway {

std::size_t transaction::publish::size() const noexcept {
  // The route to a subscribed actor owns two ports.
  constexpr std::size_t subscription_size = 3000;
  std::size_t owned = 0;
  for (const auto& queue : queues) owned += queue && queue->is_subscription ? subscription_size : 0;
  return sizeof(publish) + owned + message->footprint() + queues.capacity() * sizeof(queue_ptr) +
         replies.consumers.capacity() * sizeof(reply_consumer_ptr);
}

void transaction::add(publish next) {
  next.counted_size = next.size();
  size_ += next.counted_size;
  publishes_.push_back(std::move(next));
}

// Answers of one kind to neighbouring deliveries become one. No delivery between them could be set aside later.
void transaction::add(answer next) {
  if (next.which.empty()) return;
  if (!answers_.empty() && answers_.back().how == next.how && !answers_.back().change && !next.change) {
    auto& before = answers_.back().which;
    if (next.which.first <= before.last + 1 && before.first <= next.which.last + 1) {
      before.first = std::min(before.first, next.which.first);
      before.last = std::max(before.last, next.which.last);
      return;
    }
  }
  size_ += next.size();
  answers_.push_back(std::move(next));
}

void transaction::expire() {
  expects(step_ == step::gathering, "a commit that has begun does not expire");
  is_expired_ = true;
  publishes_ = std::deque<publish>{};
  for (auto& one : answers_) one.change = nullptr;
  size_ = 0;
}

void transaction::rollback() { *this = {}; }

void transaction::begin_commit(std::uint64_t last_before) {
  expects(step_ == step::gathering, "one commit comes after the other");
  before_ = last_before;
  step_ = step::publishing;
}

std::optional<transaction::publish> transaction::next_publish() {
  if (publishes_.empty()) return std::nullopt;
  auto next = std::move(publishes_.front());
  publishes_.pop_front();
  size_ -= next.counted_size;
  return next;
}

void transaction::end_publishing(std::uint64_t last) {
  expects(step_ == step::publishing && publishes_.empty(), "all publishes are handed out");
  last_ = last;
  step_ = step::settling;
}

void transaction::settle(std::uint64_t answered, std::span<const std::uint64_t> rejected) {
  // Messages that were published before tx.select are no part of the transaction.
  refused_ = refused_ || (!rejected.empty() && rejected.back() > before_);
  if (step_ == step::settling && answered >= last_) step_ = step::answering;
}

std::optional<transaction::answer> transaction::next_answer() {
  if (next_ == answers_.size()) return std::nullopt;
  size_ -= answers_[next_].size();
  return std::move(answers_[next_++]);
}

std::optional<transaction::verdict> transaction::take_verdict() {
  if (!is_written()) return std::nullopt;
  const auto how = refused_ ? verdict::partial : verdict::complete;
  rollback();
  return how;
}

std::string commit_report::text() const {
  if (is == status::aborted) return "the transaction was rolled back: " + why;
  if (is == status::unknown) return "the outcome of the transaction is unknown: " + why;
  return why + ", so the transaction may have taken effect only in part";
}

}  // namespace posthorn::gateway

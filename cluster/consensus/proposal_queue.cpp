#include "cluster/consensus/proposal_queue.hpp"

#include <algorithm>

namespace posthorn::cluster {
namespace {

constexpr std::chrono::milliseconds batch_repeat_after{300};
// A part takes up to so much more room in a batch than its own.
constexpr std::size_t part_overhead = 16;

}  // namespace

bool proposal_queue::add(std::uint64_t ticket, std::string change, time now) {
  if (waiting_size_ + change.size() + sizeof(proposal) > waiting_size_max) return false;
  waiting_size_ += change.size() + sizeof(proposal);
  waiting_.push_back({ticket, std::move(change), now});
  return true;
}

proposal_batch proposal_queue::next_batch() {
  proposal_batch batch{
      .store = self_, .run = run_, .number = ++batch_count_, .continues = waiting_.front().size_sent > 0};
  std::size_t size = 0;
  for (auto& one : waiting_) {
    if (size >= batch_size_) break;
    batch.parts.push_back(one.change.substr(one.size_sent, batch_size_ - size));
    one.size_sent += batch.parts.back().size();
    size += batch.parts.back().size() + part_overhead;
    batch.is_unfinished = one.size_sent < one.change.size();
  }
  return batch;
}

const proposal_batch* proposal_queue::due(std::uint64_t term, time now) {
  if (waiting_.empty()) return nullptr;
  if (!flight_) flight_ = flight{next_batch()};
  if (flight_->term == term && now < flight_->again_at) return nullptr;
  flight_->term = term;
  flight_->again_at = now + batch_repeat_after;
  return &flight_->batch;
}

void proposal_queue::pop(std::size_t count, std::vector<std::uint64_t>& tickets) {
  for (; count > 0; --count) {
    tickets.push_back(waiting_.front().ticket);
    waiting_size_ -= waiting_.front().change.size() + sizeof(proposal);
    waiting_.pop_front();
  }
  flight_.reset();
}

std::vector<std::uint64_t> proposal_queue::on_taken(std::uint64_t number, time now) {
  std::vector<std::uint64_t> tickets;
  if (!flight_ || flight_->batch.number != number) return tickets;
  progress_at_ = now;
  pop(flight_->batch.parts.size() - (flight_->batch.is_unfinished ? 1 : 0), tickets);
  return tickets;
}

std::vector<std::uint64_t> proposal_queue::expire(time now) {
  std::vector<std::uint64_t> tickets;
  // A batch is given up as a whole: a change of it that was sent in another one could be applied twice.
  while (!waiting_.empty() && now - std::max(waiting_.front().since, progress_at_) >= wait_max)
    pop(flight_ ? flight_->batch.parts.size() : 1, tickets);
  return tickets;
}

}  // namespace posthorn::cluster

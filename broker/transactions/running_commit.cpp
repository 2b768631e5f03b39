#include "broker/transactions/running_commit.hpp"

#include "base/backoff.hpp"

#include <utility>

namespace posthorn::two_phase_commit {

namespace {

constexpr std::chrono::milliseconds resend_pause_min{5}, resend_pause_max{100}, busy_pause_max{500};
// A commit waits for as many milliseconds as a publish does.
constexpr std::int64_t down_wait_max = 300, leader_wait_max = 8000, split_wait_max = 30'000;

bool is_final_reply(const result<commit_reply>& reply) {
  return reply && reply->status != reply_status::unavailable && reply->status != reply_status::busy;
}

// Returns for how long the condition has been true.
std::int64_t duration_of_condition(std::optional<std::int64_t>& since, bool is_true, std::int64_t now) {
  since = is_true ? std::optional{since.value_or(now)} : std::nullopt;
  return now - since.value_or(now);
}

}  // namespace

void running_commit::start(const transaction_id& id) {
  plan_.decide->part.id = id;
  awaited_count_ = plan_.prepares.size();
  if (awaited_count_ == 0) return ask_coordinator(plan_.decide);
  for (const auto& [to, request] : plan_.prepares) {
    request->part.id = id;
    peers_[to].request = request;
    send(to);
  }
}

void running_commit::ask_coordinator(request_ptr request) {
  peers_[plan_.coordinator] = {std::move(request)};
  send(plan_.coordinator);
}

void running_commit::send(journal_key to) {
  call_journal(node_, to, peers_.at(to).request,
               jobs_.wrap([weak = weak_from_this(), to](const result<commit_reply>& reply) {
                 if (const auto self = weak.lock()) self->on_reply(to, reply);
               }));
}

void running_commit::on_reply(journal_key from, const result<commit_reply>& reply) {
  if (from == plan_.coordinator) return on_coordinator_reply(reply);
  if (peers_.at(from).request->step == commit_step::prepare) return on_prepare_reply(from, reply);
  // A participant that has missed the last request asks the coordinator, and its reservations expire.
  if (--awaited_count_ == 0) then_(result_);
}

void running_commit::on_prepare_reply(journal_key from, const result<commit_reply>& reply) {
  if (!result_.why) {
    if (!is_final_reply(reply)) {
      if (retry(from, reply)) return;
      result_.why = unreachable(from);
    } else if (reply->status == reply_status::reserved) {
      peers_.at(from).has_reservations = true;
    } else if (reply->status != reply_status::done) {
      result_.why = reply->why;
    }
  }
  // An abort also waits for all replies, or it could overtake a prepare.
  if (--awaited_count_ != 0) return;
  if (result_.why) return finish(transaction_outcome::aborted);
  ask_coordinator(plan_.decide);
}

void running_commit::on_coordinator_reply(const result<commit_reply>& reply) {
  if (!is_final_reply(reply)) {
    is_in_doubt_ = is_in_doubt_ || (!reply && reply.error().code != errc::refused);
    if (retry(plan_.coordinator, reply)) return;
    result_.why = unreachable(plan_.coordinator);
    return is_in_doubt_ ? then_(result_) : finish(transaction_outcome::aborted);
  }
  if (reply->status == reply_status::committed) {
    result_.why.reset();
    return finish(transaction_outcome::committed);
  }
  if (!result_.why) result_.why = reply->why;
  if (reply->status != reply_status::aborted && is_in_doubt_)
    return ask_coordinator(bare_request(commit_step::inquire, plan_.decide->part.id));
  finish(transaction_outcome::aborted);
}

bool running_commit::retry(journal_key to, const result<commit_reply>& failed) {
  auto& one = peers_.at(to);
  const auto now = node_.now();
  const bool is_busy =
      failed ? failed->status == reply_status::busy : failed.error().code == errc::overloaded;
  // Backpressure blocks a commit for as long as its client waits. A decision that may be in a waiting write
  // keeps its slot, because it would block the slot's next commit.
  const bool keeps_waiting = is_busy && (plan_.has_client() || is_in_doubt_);
  const auto failing_for = duration_of_condition(one.failing_since, !keeps_waiting, now);
  const auto down_for = duration_of_condition(one.down_since, !failed && is_journal_down(node_, to), now);
  if (down_for >= down_wait_max ||
      failing_for >= (is_journal_splitting(node_, to) ? split_wait_max : leader_wait_max))
    return false;
  one.pause = next_backoff(one.pause, resend_pause_min, is_busy ? busy_pause_max : resend_pause_max);
  jobs_.post_after(one.pause, [weak = weak_from_this(), to] {
    if (const auto self = weak.lock()) self->send(to);
  });
  return true;
}

// The client's next transaction must not meet the holds or reservations of this one.
void running_commit::finish(transaction_outcome outcome) {
  result_.is = outcome;
  const bool is_aborted = outcome == transaction_outcome::aborted;
  for (auto& [to, one] : peers_) {
    if (to == plan_.coordinator || (!is_aborted && !one.has_reservations)) continue;
    one.request = bare_request(is_aborted ? commit_step::abort : commit_step::release, plan_.decide->part.id);
    ++awaited_count_;
    send(to);
  }
  if (awaited_count_ == 0) then_(result_);
}

refusal running_commit::unreachable(journal_key which) const {
  return {refusal::kind::precondition_failed,
          describe_journal(node_, which) + " is not available: see 'posthorn cluster status'"};
}

}  // namespace posthorn::two_phase_commit

#include "mailbox/kafka/transactional_producer.hpp"

#include "base/readable_text.hpp"
#include "base/result.hpp"

#include <algorithm>

namespace posthorn::kafka {

namespace {

// No client gets this epoch. It only fences the one before it.
constexpr std::int16_t last_producer_epoch = INT16_MAX;

void reply_with_code(const transaction_context& at, error_code code) {
  at.out.replies.push_back({at.ticket, {code}});
}

std::string participant_in_text(const participant_name& name) {
  return "partition " + in_quotes(name.topic + '-' + std::to_string(name.index));
}

}  // namespace

std::string_view transaction_state_name(transaction_state state) noexcept {
  switch (state) {
    case transaction_state::empty: return "Empty";
    case transaction_state::ongoing: return "Ongoing";
    case transaction_state::prepare_commit: return "PrepareCommit";
    case transaction_state::prepare_abort: return "PrepareAbort";
    case transaction_state::complete_commit: return "CompleteCommit";
    case transaction_state::complete_abort: return "CompleteAbort";
  }
  return "Unknown";
}

void transactional_producer::resume(bool follows_gap, const transaction_context& at) {
  if (follows_gap && !std::exchange(stored_.is_retired, true)) change_ = change::urgent;
  // A retired producer's transaction is only checked, to learn whether its commit was among the lost changes.
  if (stored_.open && !stored_.is_retired) {
    for (const auto& [name, count] : stored_.open->participants) unopened_[name] = stored_.open->began_at;
  }
  if (stored_.ending) send_outcome(at);
  advance(at);
}

// --- requests ---

void transactional_producer::on(const transaction_init& request, const transaction_context& at) {
  const auto& given = request.from.producer;
  const bool is_retry = given.id >= 0 && given == stored_.previous;
  if (given.id >= 0 && stored_.producer.id >= 0 && given != stored_.producer && !is_retry)
    return reply_with_code(at, error_code::producer_fenced);
  if (!is_retry && !needs_new_id()) raise_epoch(at);
  stored_.previous = given.id >= 0 ? given : producer_identity{};
  stored_.timeout = request.timeout;
  stored_.used_at = at.date;
  change_ = change::urgent;
  await(request_kind::init, at);
}

void transactional_producer::on(const transaction_add& request, const transaction_context& at) {
  const auto wrong = check_producer(request.from.producer);
  if (wrong != error_code::none || request.participants.empty()) return reply_with_code(at, wrong);
  if (is_fenced() || requested_end_ != request_kind::none)
    return reply_with_code(at, error_code::concurrent_transactions);
  connection_ = request.from.connection;
  if (!stored_.open) {
    stored_.open = stored_transaction{++stored_.last_serial, at.date, stored_.producer.epoch};
    stored_.previous = {};
  }
  for (const auto& name : request.participants) {
    if (!stored_.open->participants.emplace(name, 0).second) continue;
    unopened_[name] = 0;
    change_ = change::urgent;
  }
  at.out.events.push_back(transaction_event::added);
  await(request_kind::add, at);
}

void transactional_producer::on(const transaction_end& request, const transaction_context& at) {
  if (const auto code = immediate_answer(request)) return reply_with_code(at, *code);
  const auto kind = request.commits ? request_kind::commit : request_kind::abort;
  const bool has_moved = std::exchange(connection_, request.from.connection) != request.from.connection;
  // The first transaction of an epoch has no predecessor whose request could be late.
  if (has_moved && kind != requested_end_ && stored_.ended_by == stored_.producer)
    return reply_with_code(at, error_code::concurrent_transactions);
  requested_end_ = kind;
  await(kind, at);
}

std::optional<error_code> transactional_producer::immediate_answer(
    const transaction_end& request) const noexcept {
  const auto& from = request.from.producer;
  const bool repeats = !stored_.open && from == stored_.ended_by && request.commits == stored_.was_committed;
  // After a forced abort, the producer may abort too, and then ask for the new epoch.
  if (from.id >= 0 && from == stored_.previous && !request.commits && (repeats || is_fenced()))
    return error_code::none;
  if (const auto wrong = check_producer(from); wrong != error_code::none) return wrong;
  if (!stored_.open) {
    const bool aborts_nothing = !request.commits && from != stored_.ended_by;
    return repeats || aborts_nothing ? error_code::none : error_code::invalid_txn_state;
  }
  if (is_fenced()) return error_code::concurrent_transactions;
  if (request.commits && requested_end_ == request_kind::abort) return error_code::invalid_txn_state;
  return std::nullopt;
}

void transactional_producer::on(const transaction_abort& request, const transaction_context& at) {
  if (stored_.ending ? stored_.was_committed : !stored_.open)
    return reply_with_code(at, error_code::invalid_txn_state);
  if (request.producer && request.producer->epoch != oldest()->epoch)
    return reply_with_code(at, error_code::producer_fenced);
  const auto is_included = [this](const auto& name) { return oldest()->participants.contains(name); };
  if (has_committed_part_ || !std::ranges::all_of(request.participants, is_included))
    return reply_with_code(at, error_code::invalid_txn_state);
  // A participant that has not replied to the check may have committed its part.
  if (stored_.is_retired && !stored_.ending) return reply_with_code(at, error_code::concurrent_transactions);
  if (!stored_.ending) force_abort("an operator has requested that", at);
  advance(at);
  reply_with_code(at, error_code::none);
}

error_code transactional_producer::check_producer(const producer_identity& producer) const noexcept {
  if (producer.id != stored_.producer.id) return error_code::invalid_producer_id_mapping;
  return producer != stored_.producer || needs_new_id() ? error_code::producer_fenced : error_code::none;
}

void transactional_producer::await(request_kind kind, const transaction_context& at) {
  answer_waiting(error_code::concurrent_transactions, at);
  waiting_ = kind;
  waiting_ticket_ = at.ticket;
  waits_until_ = at.now + transaction_limits::request_wait_max;
  advance(at);
}

void transactional_producer::answer_waiting(error_code code, const transaction_context& at) {
  if (std::exchange(waiting_, request_kind::none) == request_kind::none) return;
  waits_until_ = INT64_MAX;
  at.out.replies.push_back(
      {waiting_ticket_, {code, code == error_code::none ? stored_.producer : producer_identity{}}});
}

// --- fencing ---

bool transactional_producer::needs_new_id() const noexcept {
  return stored_.producer.id < 0 || stored_.producer.epoch == last_producer_epoch || stored_.is_retired;
}

bool transactional_producer::is_fenced() const noexcept {
  return stored_.open && stored_.open->epoch != stored_.producer.epoch;
}

void transactional_producer::raise_epoch(const transaction_context& at) {
  expects(stored_.producer.epoch < last_producer_epoch, "the last epoch has no transaction");
  ++stored_.producer.epoch;
  change_ = change::urgent;
  if (waiting_ != request_kind::init) answer_waiting(error_code::producer_fenced, at);
}

void transactional_producer::force_abort(const std::string& reason, const transaction_context& at) {
  at.out.warnings.push_back("transaction " + in_quotes(stored_.id) + " is aborted: " + reason);
  stored_.previous = stored_.producer;
  raise_epoch(at);
}

std::int64_t transactional_producer::timeout_date() const noexcept {
  if (!stored_.open || is_fenced() || stored_.is_retired) return INT64_MAX;
  return stored_.open->began_at + stored_.timeout;
}

void transactional_producer::on_time(const transaction_context& at) {
  if (timeout_date() <= at.date)
    force_abort("its timeout of " + std::to_string(stored_.timeout) + " ms has passed", at);
  if (waits_until_ <= at.now) answer_waiting(error_code::concurrent_transactions, at);
  advance(at);
}

std::int64_t transactional_producer::next_deadline(const transaction_context& at) const noexcept {
  const auto date = timeout_date();
  return date == INT64_MAX ? waits_until_ : std::min(waits_until_, at.now + (date - at.date));
}

// --- participants ---

void transactional_producer::on_reply(const outgoing_step& step, const step_reply& reply,
                                      const transaction_context& at) {
  const bool was_awaited = awaited_.erase(step.to) != 0;
  expects(was_awaited, "only the latest step to a participant is completed");
  if (step.request.step == transaction_step::open) {
    on_opened(step.to, reply.result, at);
  } else if (step.request.step == transaction_step::check) {
    on_checked(step.to, reply, at);
  } else if (reply.result == step_result::lost) {
    at.out.losses.push_back("transaction " + in_quotes(stored_.id) +
                            " took effect only in part: records of " + participant_in_text(step.to) +
                            " or of the coordinator were lost");
  } else {
    at.out.events.push_back(transaction_event::notified);
  }
  advance(at);
}

void transactional_producer::on_opened(const participant_name& from, step_result result,
                                       const transaction_context& at) {
  if (result == step_result::done) {
    unopened_.erase(from);
    return;
  }
  const auto reason = participant_in_text(from) + " has reached its limit of open or aborted transactions";
  if (requested_end_ == request_kind::commit) return force_abort(reason, at);
  at.out.warnings.push_back("transaction " + in_quotes(stored_.id) + " is refused: " + reason);
  answer_waiting(error_code::policy_violation, at);
}

void transactional_producer::on_checked(const participant_name& from, const step_reply& reply,
                                        const transaction_context& at) {
  stored_.open->participants.at(from) = reply.count;
  if (reply.result == step_result::committed) {
    has_committed_part_ = true;
  } else if (reply.result != step_result::done && !stored_.is_retired) {
    force_abort(participant_in_text(from) + " may have lost some of its records", at);
  }
}

// A transaction that is not known to have committed counts as aborted.
step_result transactional_producer::on_inquiry(std::int64_t serial, const transaction_context& at) {
  if (stored_.open && stored_.open->serial == serial) return step_result::wait;
  if (stored_.ending && stored_.ending->serial == serial) {
    // Only the step carries the count by which the participant notices a loss.
    send_outcome(at);
    return step_result::wait;
  }
  const bool is_committed = serial > stored_.last_aborted && serial <= stored_.last_serial;
  return is_committed ? step_result::committed : step_result::aborted;
}

// --- progress ---

void transactional_producer::advance(const transaction_context& at) {
  if (stored_.ending) {
    if (!awaited_.empty()) return;
    // If this change is lost, the participants get the outcome again, and ignore it.
    stored_.ending.reset();
    change_ = std::max(change_, change::lazy);
    at.out.events.push_back(transaction_event::finished);
  }
  if (stored_.open) return advance_open(at);
  if (waiting_ == request_kind::init) complete_init(at);
}

void transactional_producer::advance_open(const transaction_context& at) {
  if (is_fenced() || requested_end_ == request_kind::abort) return decide(/*commits=*/false, at);
  if (!awaited_.empty()) return;
  if (is_checking_) {
    at.out.events.push_back(transaction_event::checked);
    return decide(!stored_.is_retired || has_committed_part_, at);
  }
  const bool needs_check = requested_end_ == request_kind::commit || stored_.is_retired;
  if (!needs_check && waiting_ != request_kind::add) return;
  for (const auto& [name, began_at] : unopened_)
    send(name, {.step = transaction_step::open, .began_at = began_at}, at);
  if (!unopened_.empty()) return;
  if (!needs_check) return answer_waiting(error_code::none, at);
  is_checking_ = true;
  for (const auto& [name, count] : stored_.open->participants) send(name, {transaction_step::check}, at);
}

void transactional_producer::complete_init(const transaction_context& at) {
  if (needs_new_id()) {
    stored_.producer = {at.unused_producer, 0};
    stored_.last_serial = stored_.last_aborted = 0;
    stored_.is_retired = false;
  }
  stored_.ended_by = {};
  change_ = change::urgent;
  answer_waiting(error_code::none, at);
}

void transactional_producer::decide(bool commits, const transaction_context& at) {
  stored_.ending = std::exchange(stored_.open, std::nullopt);
  stored_.ended_by = {stored_.producer.id, stored_.ending->epoch};
  stored_.was_committed = commits;
  stored_.used_at = at.date;
  if (!commits) stored_.last_aborted = stored_.ending->serial;
  change_ = change::urgent;
  at.out.events.push_back(commits ? transaction_event::committed : transaction_event::aborted);
  if (waiting_ == (commits ? request_kind::commit : request_kind::abort))
    answer_waiting(error_code::none, at);
  requested_end_ = request_kind::none;
  is_checking_ = has_committed_part_ = false;
  unopened_.clear();
  awaited_.clear();
  send_outcome(at);
}

void transactional_producer::send_outcome(const transaction_context& at) {
  const auto step = stored_.was_committed ? transaction_step::commit : transaction_step::abort;
  for (const auto& [name, count] : stored_.ending->participants)
    send(name, {.step = step, .count = count}, at);
}

// The step has the current epoch, so an outcome also fences the earlier ones at the participant.
void transactional_producer::send(const participant_name& to, step_request request,
                                  const transaction_context& at) {
  if (!awaited_.insert(to).second) return;
  request.producer = stored_.producer;
  request.serial = oldest()->serial;
  request.deadline = oldest()->began_at + stored_.timeout;
  request.coordinator = at.coordinator;
  request.owner = transaction_owner(stored_.id, stored_.producer.id);
  at.steps.push(to, request, at.now);
}

// --- description ---

const stored_transaction* transactional_producer::oldest() const noexcept {
  if (stored_.ending) return &*stored_.ending;
  return stored_.open ? &*stored_.open : nullptr;
}

transaction_description transactional_producer::describe() const {
  transaction_description out{stored_.id, stored_.producer, transaction_state::empty, stored_.timeout};
  if (const auto* const unfinished = oldest()) out.began_at = unfinished->began_at;
  if (stored_.ending) {
    out.state = stored_.was_committed ? transaction_state::prepare_commit : transaction_state::prepare_abort;
    out.participants.assign(awaited_.begin(), awaited_.end());
  } else if (stored_.open) {
    out.state = transaction_state::ongoing;
    for (const auto& [name, count] : stored_.open->participants) out.participants.push_back(name);
  } else if (stored_.ended_by.id >= 0) {
    out.state =
        stored_.was_committed ? transaction_state::complete_commit : transaction_state::complete_abort;
  }
  return out;
}

}  // namespace posthorn::kafka

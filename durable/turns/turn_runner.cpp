#include "durable/turns/turn_runner.hpp"

#include "base/backoff.hpp"
#include "base/random.hpp"
#include "base/readable_text.hpp"
#include "base/result.hpp"
#include "base/stack_trace.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/queues/salvaged_state.hpp"
#include "durable/kinds/actor_command.hpp"
#include "durable/state/reminder_marks.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/turns/local_calls.hpp"
#include "durable/turns/node_turn.hpp"
#include "durable/turns/remote_turns.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/message/with_header.hpp"

#include <boost/core/demangle.hpp>

#include <algorithm>
#include <vector>

namespace posthorn {

namespace {

// So many turns may wait for the next batch.
constexpr std::size_t unwritten_max = 4096;
// When the disk is nearly full, the turns of one batch may send so many octets: they must fit before their messages are
// erased.
constexpr std::size_t sent_max_on_full_disk = std::size_t{128} << 10;
constexpr std::int64_t plenty = std::int64_t{1} << 40;
// A tick keeps its actor in memory after it has ended, so a timer that is further off is looked at again meanwhile.
constexpr std::int64_t tick_delay_max = 60'000;
// After a turn of this many nanoseconds, the next one takes a new snapshot: the handler may have waited for a
// declaration.
constexpr std::int64_t shared_snapshot_time = 20'000;
// Turns in a row share their time for up to this many nanoseconds, which is the clock's resolution.
constexpr std::int64_t stale_time = 1'000'000;

// While one message after the other fails, the next one is tried after so long at most.
constexpr std::chrono::milliseconds slowest_trial{1000};
constexpr std::chrono::milliseconds postponed_delay{20};

// If the message was given up just now, its dead letter says why.
void note_death(effects& fx, sequence at, const std::string& why) {
  if (!fx.dead_letters.empty() && fx.dead_letters.back().at == at) fx.dead_letters.back().text = why;
}

// The stack of a C++ exception is gone when the node catches it, so this is the only frame.
std::string frame_of_handler(const message_handler& handler, const envelope& message,
                             const std::type_info& thrown) {
  // std::throw_with_nested derives a class of this name from the program's.
  constexpr std::string_view wrapper = "std::_Nested_exception<";
  auto name = boost::core::demangle(thrown.name());
  if (name.starts_with(wrapper))
    name = name.substr(wrapper.size(), name.find_last_not_of(' ', name.size() - 2) + 1 - wrapper.size());
  return std::string{frame_prefix} + "the handler of " +
         handler.name_of_type(text_property(message.properties(), property::type).value_or("")) +
         ", which threw " + name;
}

std::size_t size_of_sent(const outgoing& all) {
  std::size_t size = 0;
  for (const auto& t : all.writes.transfers) size += t.message->bytes().size();
  return size;
}

}  // namespace

turn_runner::turn_runner(node_context& node, queue_port& port, mailbox& box, const backoff& pause,
                         std::unique_ptr<message_handler> handler)
    : node_{node},
      port_{port},
      box_{box},
      pause_{pause},
      handler_{std::move(handler)},
      own_{node_context::next_id<consumer_id>(node.last_consumer)},
      aside_{node_context::next_id<consumer_id>(node.last_consumer)},
      unknown_{node_context::next_id<consumer_id>(node.last_consumer)},
      parked_{node_context::next_id<consumer_id>(node.last_consumer)} {
  consume();
}

void turn_runner::consume() {
  consumer_spec spec;
  spec.id = own_;
  spec.prefetch = static_cast<std::uint32_t>(handler_->turns_at_once());
  spec.credit = plenty;
  spec.may_end_node = !handler_->uses_workers();
  box_.add_consumer(spec);
  if (handler_->prepares()) box_.leave_limit_to_consumer();
}

void turn_runner::begin(worker_actor::pointer self, effects& fx) {
  self_ = self;
  if (!std::exchange(keeps_timers_, false)) {
    timers_.clear();
    port_.turns.clear_timers();
  }
  armed_ = 0;
  is_pending_ = false;
  handler_->interrupt();
  if (stashed_ != 0) give_back_all(fx);
  if (from_ != 0) {
    const auto left = std::max<std::int64_t>(0, from_ - node_.now());
    self_->delayed_send(self_, std::chrono::milliseconds{left + 1}, tick{next_turn_tick});
  }
  begin_handler();
}

void turn_runner::replace_handler(std::unique_ptr<message_handler> next, effects& fx) {
  expects(!next->uses_workers(), "a kind only moves into the node while its actors are awake");
  fx.deliveries.clear();
  to_take_.clear();
  lines_.revoke_admissions();
  preparing_.clear();
  offered_.reset();
  give_back_unknown(fx);
  for (const auto holder : {aside_, parked_, own_}) box_.release(holder, fx, blame::no);
  box_.end_delays();
  end_pause();
  stashed_ = 0;
  is_pending_ = false;
  if (std::exchange(unable_, false)) node_.problems.end(problem_kind::unable, port_.path);
  remote_ = nullptr;
  has_calls_in_workers_ = false;
  handler_ = std::move(next);
  consume();
  begin_handler();
}

void turn_runner::begin_handler() {
  if (const auto begun = handler_->begin(); !begun) {
    // Its mailbox goes on taking messages; its supervisor hears once why nobody handles them.
    if (std::exchange(unable_, true)) return;
    failed_ = begun.error().text;
    node_.problems.begin(problem_kind::unable, port_.path, *failed_, node_.clock.date());
  }
}

void turn_runner::keep(effects& from) {
  if (handler_->prepares()) {
    keep_prepared(from);
  } else if (lines_.empty()) [[likely]] {
    for (auto& d : from.deliveries) to_take_.push_back(std::move(d));
  } else {
    for (auto& d : from.deliveries) line_up(std::move(d));
  }
  if (!from.deliveries.empty())
    node_.counters.delivered->inc(static_cast<std::int64_t>(from.deliveries.size()));
  from.deliveries.clear();
}

bool turn_runner::fetch_urgent(effects& fx, std::int64_t now) {
  constexpr std::size_t urgent_max = 256;
  if (!handler_->prepares() || box_.ready_count() == 0) return false;
  // After a crash, the prefetch is 1 until each message was tried. A long call must not hold up the others for hours.
  const bool holds_only_long_calls =
      box_.held_count() != 0 && box_.held_count() == handler_->long_call_count();
  const auto taken = fx.deliveries.size() + to_take_.size() + preparing_.size();
  // A new release may run more calls at once than the prefetch allows.
  const bool has_grown = has_calls_in_workers_ && box_.held_count() < handler_->turns_at_once();
  return (box_.has_urgent() || holds_only_long_calls || has_grown) &&
         taken < handler_->turns_at_once() + urgent_max && box_.fetch(own_, /*acknowledges=*/true, fx, now);
}

void turn_runner::keep_prepared(effects& from) {
  for (auto& d : from.deliveries) preparing_.push_back(std::move(d));
  if (unable_ || node_.now() < from_) return;
  std::erase_if(preparing_, [this](const delivery& message) {
    const bool is_prepared = handler_->prepare(message);
    if (is_prepared) to_take_.push_back(delivery{message});
    return is_prepared;
  });
  if (has_calls_in_workers_ && may_take(node_.now())) arm_timers(node_.now());
}

bool turn_runner::poll_calls(effects& fx) {
  if (!handler_->poll_calls()) return false;
  // The release may fix what these messages have failed on.
  give_back_unknown(fx);
  box_.end_delays();
  return true;
}

bool turn_runner::poll_workers(effects& fx) {
  const bool has_new_release = handler_->update_kind();
  const auto news = remote_->poll();
  if (news.has_any || has_new_release) is_pending_ = false;
  const bool retries = has_unknown_ && (news.retries_stopped || has_new_release);
  if (!retries && !has_new_release && news.unparked.empty()) return false;
  keep(fx);
  // A counted delivery would be written, which costs a step a second commit.
  box_.return_unsent(parked_, news.unparked, node_.now());
  if (retries) give_back_unknown(fx);
  if (retries || news.keeps_order) give_back_untaken(fx);
  // The release may fix what these messages have failed on.
  if (has_new_release) {
    box_.end_delays();
    end_pause();
  }
  return true;
}

bool turn_runner::poll_functions(effects& fx) {
  auto* const functions = handler_->functions();
  const auto unparked = functions != nullptr ? functions->poll() : std::vector<sequence_range>{};
  if (unparked.empty()) return false;
  keep(fx);
  box_.return_unsent(parked_, unparked, node_.now());
  return true;
}

void turn_runner::close_calls() {
  handler_->close_calls();
  if (auto* const functions = handler_->functions()) functions->close();
}

bool turn_runner::at_rest() const {
  if (const auto* const functions = handler_->functions(); functions != nullptr && functions->must_stay())
    return false;
  return to_take_.empty() && timers_.empty() && (remote_ == nullptr || remote_->at_rest()) &&
         handler_->at_rest() && (!offers_ || !offers_->next_due());
}

bool turn_runner::take(effects& fx, outgoing& to, std::int64_t now) {
  keep(fx);
  needs_dispatch_ = false;  // The mailbox dispatches after these turns.
  const auto sends_enough = [&] { return node_.disk_low && size_of_sent(to) >= sent_max_on_full_disk; };
  batch_is_full_ = sends_enough();
  if (is_pending_ || !may_take(now)) return false;
  if (!timers_.empty()) timers_.fall_due(now, {port_.last_sequence.load(std::memory_order_relaxed)});
  // A turn takes no virtual time.
  const auto clock = [this] { return node_.simulated != nullptr ? 0 : actor_status::now(); };
  auto begun = to_take_.empty() && timers_.waiting() == nullptr ? 0 : clock();
  auto now_read_at = begun;
  turn_buffers buffers;
  for (std::size_t taken = 0; taken < handler_->turns_at_once(); ++taken) {
    // The mailbox has just handed out what it could; when all of that is taken, there may be more.
    const bool timer = timer_is_next(taken == 0 || box_.ready_count() == 0);
    if (!timer && to_take_.empty()) break;
    // The dead letter of a reply ends its ask, so the handler must see it before the timeout.
    if (!timer && !fx.dead_letters.empty() && is_ask_timeout(*to_take_.front().message)) break;
    if (taken != 0 && (batch_is_full_ = sends_enough())) break;
    const auto end = timer ? take_timer(fx, to, now) : take_message(fx, to, buffers, now);
    if (end >= turn_end::pending) [[unlikely]] {
      note_wait(end, begun);
      if (is_pending_ || end == turn_end::postponed) break;
      continue;
    }
    ++unwritten_;
    const bool went_well = end == turn_end::taken;
    // The end of one turn is the begin of the next.
    const auto ended = clock();
    const auto took = ended - begun + prepared_for_.count();
    note_duration(std::exchange(begun, ended), took, !went_well);
    if (ended - now_read_at >= stale_time) {
      now = node_.now();
      now_read_at = ended;
    }
    if (took > shared_snapshot_time) buffers.where.reset();
    last_failed_ = !went_well;
    port_.turns.last_at.store(now, std::memory_order_relaxed);
    if (!went_well) {
      ++port_.turns.failures;
      keeps_timers_ = true;
      break;
    }
    failures_in_row_ = 0;
    ++count_;
    port_.has_worked.store(true, std::memory_order_relaxed);
  }
  if (handler_->prepares()) take_due_work(fx, to, now);
  tell_of_failures();
  if (slept_trouble_ != actor_trouble::none && (count_ != 0 || failed_ || box_.whole_count() == 0))
      [[unlikely]]
    end_slept_problems();
  // The pending message may have been removed.
  if (!is_pending_) pending_since_ = 0;
  lacks_credit_ = lines_.is_full() && holds_too_many();
  box_.set_credit(own_, lacks_credit_ ? 0 : plenty);
  save(to);
  node_.reached("turn.finished");
  arm_timers(now);
  return true;
}

void turn_runner::note_wait(turn_end end, std::int64_t begun) {
  is_pending_ = end == turn_end::pending;
  if (!is_pending_ || pending_since_ == 0) pending_since_ = is_pending_ ? begun : 0;
}

// The metric includes the wait for a worker's result, because the handler runs in that time.
void turn_runner::note_duration(std::int64_t begun, std::int64_t took, bool has_failed) {
  port_.response.note(took);
  const auto waited = pending_since_ == 0 ? 0 : begun - std::exchange(pending_since_, 0);
  if (const auto* stats = handler_->figures())
    stats->on_turn(std::chrono::nanoseconds{took + waited}, has_failed);
}

bool turn_runner::make_offer(const delivery& request, outgoing& sent, std::int64_t now) {
  if (!offers_) offers_ = std::make_unique<result_offers>(port_, box_);
  return offers_->offer(request, sent, now);
}

void turn_runner::settle_offers(effects& fx, outgoing& to, std::int64_t now) {
  if (!offers_ || !offers_->settle(fx, to, now)) return;
  changed_ = true;
  box_.demand_batch();
  save(to);
}

void turn_runner::cancel_offers() {
  offered_.reset();
  if (offers_) offers_->cancel();
}

void turn_runner::take_offer(std::shared_ptr<result_offer> offer, effects& fx, std::int64_t now) {
  // The reply must not overtake a message, such as the step's timeout.
  if (!handler_->accepts_offers() || box_.whole_count() != 0 || !to_take_.empty() || !may_take(now) ||
      !offer->claim())
    return;
  fx.deliveries.push_back({own_, offer->reply().at, offer->reply().message});
  offered_ = std::move(offer);
}

// A reply whose turn has not succeeded comes again through the mailbox, which can keep it and count its failures.
turn_runner::turn_end turn_runner::end_offered_turn(outgoing& sent, message_handler::answer& answer,
                                                    outgoing& to, effects& fx) {
  auto offer = std::exchange(offered_, nullptr);
  expects(answer.what != message_handler::verdict::stashed, "a run stashes no reply");
  if (answer.what != message_handler::verdict::done || !answer.changed) return turn_end::parked;
  node_.counters.published->inc();
  port_.figures().add(queue_event::published, 1);
  auto one = accepted_.begin();
  for (; one != accepted_.end() && *one->is != result_offer::stage::open; ++one) {
    if (*one->is == result_offer::stage::committed) box_.forget_reserved(one->reply);
  }
  accepted_.erase(accepted_.begin(), one);
  accepted_.push_back(result_offer::accept(std::move(offer), to));
  carry_out(std::move(sent), answer, to, fx);
  return turn_end::taken;
}

void turn_runner::take_due_work(effects& fx, outgoing& to, std::int64_t now) {
  for (const auto at : handler_->take_cancelled()) box_.restore_retry(at, now, nullptr);
  for (;;) {
    outgoing sent;
    auto answer = handler_->take_due_work(sent, {now, stashed_, &timers_});
    if (!answer) return;
    carry_out(std::move(sent), *answer, to, fx);
  }
}

void turn_runner::save(outgoing& to) {
  if (std::exchange(changed_, false))
    handler_->save(to, {port_.last_sequence.load(std::memory_order_relaxed)});
}

std::optional<result<void>> turn_runner::take_order(const actor_command& order, effects& fx, outgoing& to,
                                                    std::int64_t now) {
  delivery message;
  message.to = own_;
  message.message = order_text{order.what}.as_message(port_.origin->name);
  outgoing sent;
  auto answer = run(message, sent,
                    {.now = now,
                     .stashed = stashed_,
                     .timers = &timers_,
                     .change = order.change.get(),
                     .erasure = order.erasure.get()});
  if (answer.what == message_handler::verdict::pending) return std::nullopt;
  is_pending_ = false;
  if (answer.what != message_handler::verdict::done)
    return answer.is_postponed ? overloaded(answer.why) : refused(answer.why);
  const bool has_new_state = answer.is_forgotten || (order.change && answer.changed);
  if (has_new_state && std::exchange(unable_, false)) node_.problems.end(problem_kind::unable, port_.path);
  carry_out(std::move(sent), answer, to, fx);
  save(to);
  return answer.why.empty() ? result<void>{} : refused(answer.why);
}

// A message of a timer has its turn behind the messages that are older.
bool turn_runner::timer_is_next(bool none_ready) const {
  const auto* waiting = timers_.waiting();
  if (waiting == nullptr) return false;
  return to_take_.empty() ? none_ready : waiting->behind < to_take_.front().at;
}

message_handler::answer turn_runner::run(const delivery& message, outgoing& sent, const occasion& when) {
  node_.reached("turn.taken");
  auto answer = message.message->trace_mark() == 0 ? handler_->take(message, sent, when)
                                                   : run_traced(message, sent, when);
  prepared_for_ = answer.prepared_for;
  using verdict = message_handler::verdict;
  if (answer.what != verdict::done && answer.what != verdict::stashed) cancel_reservations(sent);
  node_.reached("turn.handled");
  return answer;
}

message_handler::answer turn_runner::run_traced(const delivery& message, outgoing& sent,
                                                const occasion& when) {
  using verdict = message_handler::verdict;
  const auto& traced = *message.message;
  const auto& actor = port_.origin->name;
  const auto type = handler_->name_of_type(text_property(traced.properties(), property::type).value_or(""));
  auto& tracer = node_.tracer;
  if (std::exchange(traced_, {}) != message.at || message.at == sequence{})
    tracer.note(traced, station_kind::delivered, actor,
                message.attempts == 0 ? "" : "try " + std::to_string(message.attempts + 1));
  auto answer = handler_->take(message, sent, when);
  if (answer.what == verdict::pending || answer.what == verdict::parked) {
    traced_ = message.at;
    return answer;
  }
  if (answer.what != verdict::done && answer.what != verdict::stashed) {
    tracer.note(traced, answer.what == verdict::rejected ? station_kind::rejected : station_kind::failed,
                actor, without_stack(answer.why));
    return answer;
  }
  tracer.note(traced, station_kind::turn, actor, answer.what == verdict::done ? type : type + ", set aside");
  tracer.note_sent(traced, actor, sent);
  if (answer.what == verdict::done) tracer.note(traced, station_kind::acknowledged, actor);
  return answer;
}

turn_runner::turn_end turn_runner::take_message(effects& fx, outgoing& to, turn_buffers& buffers,
                                                std::int64_t now) {
  auto& sent = buffers.sent;
  auto message = std::move(to_take_.front());
  to_take_.pop_front();
  expects(message.at != sequence{} && message.message != nullptr, "a turn gets a message of the mailbox");
  expects(sent.parcels.empty() && sent.writes.transfers.empty(), "a turn sends nothing of an earlier one");
  const sequence_range which[] = {{message.at, message.at}};
  // The confirmation of a cancellation must not overtake the call's result, or the run would not undo that call.
  if (offers_ && text_property(message.message->properties(), property::type) == requests::cancel_type)
    settle_offers(fx, to, INT64_MAX);
  const bool others_wait =
      box_.ready_count() + box_.held_count() + box_.delayed_count() > 1 || !timers_.empty();
  auto answer =
      run(message, sent, {now, stashed_, &timers_, {}, others_wait, &buffers.where, &box_, &to_take_});
  const bool counts =
      answer.what == message_handler::verdict::done || answer.what == message_handler::verdict::stashed;
  if (!counts || !answer.changed) sent = {};
  if (offered_ && answer.what != message_handler::verdict::pending)
    return end_offered_turn(sent, answer, to, fx);
  if (answer.may_offer && make_offer(message, sent, now)) return turn_end::taken;
  // A run decides itself which messages may pass one that it cannot take yet.
  const bool waits_for_program =
      answer.what == message_handler::verdict::unknown && !handler_->accepts_offers();
  if (!lines_.empty() && !waits_for_program && answer.what != message_handler::verdict::failed &&
      answer.what != message_handler::verdict::pending) [[unlikely]]
    release_successors_of(message.at);
  switch (answer.what) {
    case message_handler::verdict::done:
      // A client's mailbox needs no batch. With one, the committer would see two writers, and delay each `ask` by 1 ms.
      if (!port_.durable && !answer.changed) {
        box_.acknowledge(own_, which, fx);
      } else {
        box_.finish(own_, which, fx);
      }
      carry_out(std::move(sent), answer, to, fx);
      return turn_end::taken;
    case message_handler::verdict::stashed:
      carry_out(std::move(sent), answer, to, fx);
      box_.set_aside(own_, aside_, which);
      ++stashed_;
      return turn_end::taken;
    case message_handler::verdict::rejected:
      answer.is_last_attempt ? box_.give_up(own_, which, fx, blame::no) : box_.reject(own_, which, fx);
      note_death(fx, message.at, answer.why);
      return turn_end::taken;
    case message_handler::verdict::unknown:
      box_.set_aside(own_, unknown_, which);
      if (waits_for_program) hold_successors_of(message.at, *message.message);
      if (std::exchange(has_unknown_, true)) return turn_end::taken;
      has_stopped_ = answer.problem == problem_kind::workflow_stopped;
      if (is_listed_since_sleep(answer)) return turn_end::taken;
      node_.log(node_context::severity::warning, port_.described + " keeps a message: " + answer.why);
      node_.problems.begin(answer.problem, port_.path, answer.why, node_.clock.date());
      return turn_end::taken;
    case message_handler::verdict::pending:
      if (answer.changed) box_.demand_batch();
      to_take_.push_front(std::move(message));
      return turn_end::pending;
    case message_handler::verdict::parked: box_.set_aside(own_, parked_, which); return turn_end::parked;
    case message_handler::verdict::failed: break;
  }
  // The messages behind it keep their order, and are not to blame.
  give_back_untaken(fx);
  if (answer.is_postponed) {
    box_.give_back(own_, which, fx, blame::no);
    pause_turns(now, postponed_delay);
    return turn_end::postponed;
  }
  const bool keeps_order = port_.rules()->retry == mailbox_rules::delayed_retry::disabled;
  if (answer.is_last_attempt) {
    box_.give_up(own_, which, fx, blame::yes);
  } else if (answer.retry_delay != 0 && handler_->prepares()) {
    if (answer.is_delay_named) box_.modify(own_, which, {.due = now + answer.retry_delay});
    box_.retry_at(own_, which, now + answer.retry_delay);
  } else {
    if (answer.retry_delay != 0 && !keeps_order) box_.modify(own_, which, {.due = now + answer.retry_delay});
    box_.give_back(own_, which, fx, blame::yes, now);
  }
  note_death(fx, message.at, answer.why);
  const bool is_dead = !fx.dead_letters.empty() && fx.dead_letters.back().at == message.at;
  // Only a later message can empty the stash, or answer an open ask.
  if ((stashed_ != 0 && answer.why.find(full_stash_text) != std::string::npos) ||
      answer.why.find(full_asks_text) != std::string::npos) {
    release_successors_of(message.at);
  } else if (!keeps_order && !is_dead) {
    hold_successors_of(message.at, *message.message);
  }
  failed_ = std::move(answer.why);
  if (answer.thrown != nullptr) *failed_ += frame_of_handler(*handler_, *message.message, *answer.thrown);
  if (answer.retry_delay != 0 && keeps_order && !handler_->prepares() && !is_dead) {
    pause_turns(now, std::chrono::milliseconds{answer.retry_delay});
  } else {
    wait_after_failure(now, message.attempts);
  }
  return turn_end::failed;
}

turn_runner::turn_end turn_runner::take_timer(effects& fx, outgoing& to, std::int64_t now) {
  // The turn may have to wait, so the timer stays set until that has run.
  const auto due = *timers_.waiting();
  delivery message;
  message.to = own_;
  message.message = due.message;
  auto& tried = timers_.attempts_of_next();
  if (tried.idempotency_key.empty()) tried.idempotency_key = random_key(node_);
  message.attempts = tried.failed;
  outgoing sent;
  auto answer = run(message, sent, {now, stashed_, &timers_, due.timer});
  if (answer.what == message_handler::verdict::pending) {
    if (answer.changed) box_.demand_batch();
    return turn_end::pending;
  }
  if (answer.is_postponed) {
    give_back_untaken(fx);
    pause_turns(now, postponed_delay);
    return turn_end::postponed;
  }
  using verdict = message_handler::verdict;
  const bool has_failed = answer.what == verdict::failed;
  expects(has_failed || answer.what == verdict::done || answer.what == verdict::rejected,
          "the message of a timer is not set aside");
  const auto rules = port_.rules();
  const bool keeps_order = rules->retry == mailbox_rules::delayed_retry::disabled;
  const std::uint32_t failures = tried.failed;
  if (has_failed && failures < rules->delivery_limit.value_or(UINT32_MAX)) {
    if (failures < UINT16_MAX) ++tried.failed;
    const auto delay =
        answer.retry_delay != 0 ? answer.retry_delay : pause_after(failures, pause_.maximum).count();
    if (!keeps_order) timers_.retry_next_at(now + delay);
  } else {
    if (answer.what != verdict::done)
      give_up_timer(with_turn_key(due.message, tried.idempotency_key, port_.path), answer.why, to, now);
    port_.turns.on_timer_taken(timers_.take());
    if (answer.what == verdict::done) carry_out(std::move(sent), answer, to, fx);
  }
  if (!has_failed) return turn_end::taken;
  failed_ = "the turn of the timer " + in_quotes(due.timer) + " failed: " + answer.why;
  if (keeps_order && answer.retry_delay != 0) {
    pause_turns(now, std::chrono::milliseconds{answer.retry_delay});
  } else {
    wait_after_failure(now, failures);
  }
  return turn_end::failed;
}

// Only a mailbox can keep a dead letter until its queue exists. The handler rejects the marked message without a turn.
void turn_runner::give_up_timer(const envelope_ptr& message, const std::string& why, outgoing& to,
                                std::int64_t now) {
  constexpr std::size_t reason_size_max = 2000;
  const auto mark = std::string{reminder_marks::given_up_prefix} + cut_reason(why, reason_size_max);
  const auto marked = with_header(message, requests::reminder_header, field_value::of_string(mark));
  // The mailbox is closed only if this node no longer runs the actor, which ends its timers.
  if (!to.add(port_.origin->journal, port_, marked, now)) return;
  changed_ = true;
  box_.demand_batch();
}

// The turn went well: everything that it sent, changed and set is to be written.
void turn_runner::carry_out(outgoing&& sent, message_handler::answer& answer, outgoing& to, effects& fx) {
  if (answer.changed) {
    to.append(std::move(sent));
    changed_ = true;
    box_.demand_batch();
  }
  for (auto& t : answer.timers) {
    port_.turns.on_timer_changed(t);
    timers_.apply(std::move(t));
  }
  if (answer.is_forgotten) {
    timers_.clear();
    port_.turns.clear_timers();
  }
  if ((answer.unstash || answer.is_forgotten) && stashed_ != 0) give_back_all(fx);
  if (!answer.retries_unknown) return;
  give_back_unknown(fx);
  box_.end_delays();
}

void turn_runner::give_back_all(effects& fx) {
  box_.release(aside_, fx, blame::no);
  stashed_ = 0;
  give_back_untaken(fx);
  std::erase_if(preparing_, [&](const delivery& message) {
    if (!handler_->withdraw(message)) return false;
    const sequence_range which[] = {{message.at, message.at}};
    box_.give_back(own_, which, fx, blame::no);
    return true;
  });
}

void turn_runner::give_back_unknown(effects& fx) {
  if (!std::exchange(has_unknown_, false)) return;
  box_.release(unknown_, fx, blame::no);
  node_.problems.end(problem_kind::unknown_type, port_.path);
  node_.problems.end(problem_kind::workflow_stopped, port_.path);
}

void turn_runner::give_back_untaken(effects& fx) {
  // The work on these messages is done, and they have no order to keep.
  if (handler_->prepares()) return;
  is_pending_ = false;
  handler_->interrupt();
  offered_.reset();
  std::vector<sequence_range> behind;
  for (std::size_t i = 0; i < to_take_.size(); ++i) behind.push_back({to_take_[i].at, to_take_[i].at});
  to_take_.clear();
  lines_.revoke_admissions();
  has_given_back_ = has_given_back_ || !behind.empty();
  box_.give_back(own_, behind, fx, blame::no);
}

// Who fails for the first time may show that nothing works just now. Who fails again has waited by himself.
void turn_runner::wait_after_failure(std::int64_t now, std::uint32_t attempts) {
  std::chrono::milliseconds delay{0};
  if (port_.rules()->retry == mailbox_rules::delayed_retry::disabled) {
    auto random = static_cast<std::uint64_t>(now) + attempts;
    delay = std::chrono::duration_cast<std::chrono::milliseconds>(
        with_jitter(pause_after(attempts, pause_.maximum), pause_.jitter, next_random(random)));
  } else if (attempts == 0 && !handler_->has_independent_messages() && failures_in_row_++ != 0) {
    delay = pause_after(failures_in_row_ - 2, slowest_trial);
  }
  pause_turns(now, delay);
}

void turn_runner::pause_turns(std::int64_t now, std::chrono::milliseconds delay) {
  from_ = now + delay.count();
  self_->delayed_send(self_, delay + std::chrono::milliseconds{1}, tick{next_turn_tick});
}

std::chrono::milliseconds turn_runner::pause_after(std::uint32_t failures,
                                                   std::chrono::milliseconds most) const {
  return backoff_delay(pause_.minimum, std::min(failures, 20U), most);
}

void turn_runner::reply_to_dead(const dead_letter& dead, effects& fx, outgoing& to, std::int64_t now) {
  if (unable_ || !dead.message) return;
  outgoing sent;
  auto answer = handler_->take_death(dead, sent, {now, stashed_, &timers_});
  carry_out(std::move(sent), answer, to, fx);
  save(to);
}

void turn_runner::tell_of_death(const dead_letter& dead, const mailbox_rules& rules) {
  const auto left_out = node_.deaths.take(node_.now());
  if (!left_out) return;
  const auto type = dead.message ? text_property(dead.message->properties(), property::type)
                                 : std::optional<std::string_view>{};
  const auto tries = dead.failures + (dead.why == death_reason::rejected ? 1 : 0);
  auto line = port_.described + " dead-lettered a message of type " +
              in_quotes(handler_->name_of_type(type.value_or(""))) + " after " + std::to_string(tries) +
              (tries == 1 ? " try (" : " tries (") + std::string{to_string(dead.why)} + ")";
  if (!dead.text.empty()) line += ": " + dead.text;
  line += rules.makes_dead_letter_queue ? "; it is kept in queue " + in_quotes(*rules.dead_letter_routing_key)
                                        : "; it goes to exchange " + in_quotes(*rules.dead_letter_exchange);
  if (*left_out != 0) line += "; before it, " + std::to_string(*left_out) + " more were dead-lettered";
  node_.log(node_context::severity::warning, line);
}

void turn_runner::tell_of_failures() {
  if (failed_) {
    is_failing_ = true;
    node_.problems.begin(problem_kind::failing, port_.path, *failed_, node_.clock.date());
    return;
  }
  if (!is_failing_ || box_.delayed_count() > lines_.held_count() || timers_.has_retries()) return;
  // A message that comes again is held while its delivery is written, before it can be taken.
  const bool has_next =
      !to_take_.empty() || (!has_unknown_ && remote_ == nullptr && handler_->functions() == nullptr &&
                            box_.held_count() > stashed_);
  if (last_failed_ && has_next) return;
  is_failing_ = false;
  node_.problems.end(problem_kind::failing, port_.path);
}

void turn_runner::arm_timers(std::int64_t now) {
  // The queue of an activity has no timers.
  auto due = handler_->prepares() ? handler_->next_work_due() : timers_.next_due();
  if (const auto offer = offers_ ? offers_->next_due() : std::nullopt)
    due = std::min(due.value_or(INT64_MAX), *offer);
  if (!due || (armed_ != 0 && armed_ <= *due)) return;
  const auto wait = std::clamp<std::int64_t>(*due - now, 0, tick_delay_max);
  armed_ = std::max<std::int64_t>(now + wait, 1);
  self_->delayed_send(self_, std::chrono::milliseconds{wait + 1}, tick{timer_tick});
}

// While a batch is under way, the turns behind it gather for the next one, but not without end.
bool turn_runner::may_take(std::int64_t now) const {
  return !unable_ && !is_held_back_ && !batch_is_full_ && now >= from_ &&
         !(box_.batch_under_way() && unwritten_ >= unwritten_max);
}

}  // namespace posthorn

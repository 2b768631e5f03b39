#include "durable/activities/activity_calls.hpp"

#include "base/json_text.hpp"
#include "broker/interfaces/actor_names.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/salvaged_state.hpp"
#include "durable/activities/call_waits.hpp"
#include "durable/activities/remote_calls.hpp"
#include "durable/activities/stored_calls.hpp"
#include "durable/calls/call_heartbeat.hpp"
#include "durable/calls/call_replies.hpp"
#include "durable/handler/actor_handler.hpp"
#include "durable/handler/actor_orders.hpp"
#include "durable/kinds/crash_log.hpp"
#include "durable/kinds/kind_table.hpp"
#include "durable/outputs/turn_outputs.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/turns/stop_times.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/message/with_header.hpp"

#include <algorithm>
#include <map>
#include <set>

namespace posthorn {

namespace {

using calls::decision;

// The ticket is empty unless the call has waited for a permit.
struct queued_call : limited_call {
  queued_call(node_context& node, calls::carrier& by) : attempts{node, by, {}} {}

  calls::open_call attempts;
  call_options options{};
  std::shared_ptr<running_call> last{};  // null before the first attempt
  std::int64_t deadline = 0;             // by the wall clock; 0: none
  std::int64_t kept_until = 0;
  bool is_skipped = false;  // Its turn rejects, drops or keeps the message without an attempt.
};

class no_carrier final : public calls::carrier {
public:
  void ask_to_stop(const calls::attempt&) override {}
  void drop(const calls::attempt&) override {}
};

class activity_queue final : public actor_handler {
public:
  activity_queue(actor_parts parts, std::shared_ptr<activity_threads> threads)
      : actor_handler{std::move(parts)},
        threads_{std::move(threads)},
        workers_{kind_->activity.make_remote != nullptr ? kind_->activity.make_remote(context_for_workers())
                                                        : nullptr} {}

  [[nodiscard]] bool prepares() const override { return true; }
  [[nodiscard]] bool has_calls_in_workers() const override { return workers_ != nullptr; }
  [[nodiscard]] bool at_rest() const override { return kept_.empty(); }
  // Each thread finds its next call waiting. A queue may feed many workers.
  [[nodiscard]] std::size_t turns_at_once() const override {
    return std::max<std::size_t>(workers_ ? 256 : 0, 2 * std::size_t{kind_->activity.threads});
  }

  bool prepare(const delivery& message) override {
    if (*is_woken_) *is_woken_ = false;
    if (const auto found = held_.find(message.at); found != held_.end()) return advance(*found->second);
    if (type_of(*message.message) != requests::cancel_type) {
      if (!has_lease()) return false;
      auto& call = *(held_[message.at] = call_for(message));
      if (!delayed_.empty()) delayed_.erase({name_of_call(*call.request.message), message.at});
      return advance(call);
    }
    stored_.on_cancel_seen(*message.message);
    for (auto* const call : calls_named(name_of_call(*message.message))) {
      if (!call->attempts.state.is_cancelled()) port_.post(arrived{});
      call->attempts.cancel();
    }
    return true;
  }

  answer take(const delivery& message, outgoing& sent, const occasion& when) override {
    entries_.discard_turn();
    const auto held = held_.extract(message.at);
    if (const auto order = order_text::in(*message.message)) {
      auto out = handling::take_order(actor_, *order, {message, sent, when}, &call_wait_checker());
      if (out.is_forgotten) kept_.clear();
      return out;
    }
    actor_.was_asked = true;
    auto* const call = held ? held.mapped().get() : nullptr;
    if (call != nullptr) mark_open_ends(*call);
    request asked{call != nullptr ? call->request : message, sent, when};
    auto out = call != nullptr ? take_call(*call, asked) : take_cancellation(asked);
    entries_.discard_turn();
    if (out.what == verdict::failed && out.retry_delay == 0 && !out.is_last_attempt)
      out.is_last_attempt = asked.message.attempts + 1U >= policy_for(call).attempts;
    if (call == nullptr && out.what != verdict::failed) stored_.on_cancel_taken(*message.message);
    const bool has_left =
        out.what == verdict::done &&
        (call == nullptr || call->attempts.pending().what != decision::type::ask_for_permit ||
         is_abandoned(*call));
    if (has_left) erase_records(call, asked, out);
    // An offer delays the next write of the actor's state.
    out.may_offer = call != nullptr && out.what == verdict::done && out.changed &&
                    !actor_.stored.must_write() && asked.correlation.starts_with(requests::step_prefix) &&
                    !has_written(*call);
    if (call != nullptr && out.what == verdict::failed && !out.is_last_attempt)
      delayed_.emplace(name_of_call(*call->request.message), message.at);
    if (when.box != nullptr && when.box->whole_count() == 1 && out.what == verdict::done) delayed_.clear();
    if (call != nullptr) keep(std::move(held.mapped()), out, has_left, when.now);
    return out;
  }

  std::vector<sequence> take_cancelled() override { return std::exchange(cancelled_, {}); }

  std::optional<answer> take_due_work(outgoing& sent, const occasion& when) override {
    if (!kept_.empty()) *is_woken_ = false;
    std::erase_if(kept_, [&when](const auto& one) {
      one.second->attempts.update();
      return expiry_of(*one.second) <= when.now;
    });
    if (auto sent_values = has_outputs_ ? send_outputs(sent, when) : std::nullopt) return sent_values;
    const auto unsaved = next_unsaved(when.now);
    return unsaved ? std::optional{store_progress(*unsaved, sent, when)} : std::nullopt;
  }

  [[nodiscard]] std::optional<std::int64_t> next_work_due() const override {
    auto due = workers_ ? workers_->next_due() : never;
    for (const auto& [at, call] : held_) {
      if (call->last && call->last->is_unsaved) due = std::min(due, call->last->next_save_at);
      if (call->deadline != 0) due = std::min(due, node_.now() + (call->deadline - node_.clock.date()));
      const auto& next = call->attempts.pending();
      if (next.what == decision::type::wait && next.until > node_.now()) due = std::min(due, next.until);
    }
    for (const auto& [at, call] : kept_) due = std::min(due, expiry_of(*call));
    return due != never ? std::optional{due} : std::nullopt;
  }

  [[nodiscard]] std::size_t long_call_count() const override {
    return static_cast<std::size_t>(std::ranges::count_if(held_, [](const auto& one) {
      const auto& last = one.second->last;
      return last && last->next_save_at != 0 && last->end() == nullptr;
    }));
  }

  bool withdraw(const delivery& message) override {
    const auto found = held_.find(message.at);
    if (!workers_ || (found != held_.end() && !found->second->attempts.withdraw())) return false;
    if (const auto held = held_.extract(message.at)) keep(std::move(held.mapped()), {}, false, node_.now());
    return true;
  }

  bool poll_calls() override {
    workers_->poll();
    const auto version = kinds_version_;
    const bool has_new_release = update_kind();
    if (version != kinds_version_) {
      for (const auto& [at, call] : held_) (void)call->attempts.withdraw();
    }
    return has_new_release;
  }

  // Another node, or this one after a rebuild, runs the calls again.
  void close_calls() override {
    is_closed_ = true;
    kept_.clear();
    for (const auto& [at, call] : held_) call->attempts.abandon();
    if (workers_) workers_->poll();
  }

  // The call takes the place of its offer.
  [[nodiscard]] letter_fate mark_letter(dead_letter& dead) const override {
    dying_ = call_in({.at = dead.at, .message = dead.message, .attempts = dead.failures});
    if (!dying_) return letter_fate::dropped;
    dead.message = dying_->request.message;
    dead.failures = dying_->request.attempts;
    const auto fate = actor_handler::mark_letter(dead);
    // The key is that of the call, and not of its offer.
    if (!dying_->ticket.empty())
      dead.message = with_turn_key(dead.message, dying_->idempotency_key, actor_.state.path);
    return fate;
  }

  answer take_death(const dead_letter& dead, outgoing& sent, const occasion& when) override {
    entries_.discard_turn();
    if (dying_ && stored_.erase(dying_->ticket, dying_->idempotency_key)) entries_.commit_turn(sent.writes);
    auto out = actor_handler::take_death(dead, sent, when);
    dying_.reset();
    return out;
  }

private:
  using call_map = std::map<sequence, std::unique_ptr<queued_call>>;
  static constexpr std::int64_t never = INT64_MAX, retention = 3'600'000;

  static std::string_view type_of(const envelope& message) {
    return text_property(message.properties(), property::type).value_or("");
  }

  // --- before the turn ---

  // An offer gives the call that it stands for, or nullopt if that was cancelled.
  [[nodiscard]] std::optional<limited_call> call_in(const delivery& message) const {
    if (!permits::offer_in(*message.message)) {
      return limited_call{{},
                          message,
                          epochs_ != nullptr
                              ? epochs_->key_of(actor_.state.path, actor_.state.mailbox, message)
                              : idempotency_key_of(actor_.state.path, actor_.state.mailbox, message.at)};
    }
    auto found = stored_.find(correlation_id_of(message.message->properties()).value_or(""));
    if (found)
      found->request.attempts =
          static_cast<std::uint16_t>(std::min(found->request.attempts + message.attempts, UINT16_MAX));
    return found;
  }

  [[nodiscard]] std::unique_ptr<queued_call> call_for(const delivery& message) {
    auto found = call_in(message);
    auto kept = found ? kept_.extract(found->request.at) : call_map::node_type{};
    auto call = kept ? std::move(kept.mapped()) : std::make_unique<queued_call>(node_, carrier());
    static_cast<limited_call&>(*call) = found ? std::move(*found) : limited_call{{}, message};
    const auto properties = call->request.message->properties();
    call->options = call_options::of(properties);
    call->deadline = requests::options::of(properties).deadline;
    call->is_skipped = false;
    if (call->attempts.is_due()) call->attempts.on_applied();
    auto& state = call->attempts.state;
    state.rules = policy_for(call.get());
    add_unseen_attempts(*call, state);
    actor_.stored.on_key_given();
    if (!found) call->attempts.cancel();
    // An offer serves one attempt.
    const auto offer =
        !call->ticket.empty() && message.attempts == 0 ? permits::offer_in(*message.message) : std::nullopt;
    if (offer && offer->limit == call->options.limit_or(kind_->name))
      call->attempts.claim(*offer, [queue = port_.weak_from_this()] { wake_queue(queue); });
    return call;
  }

  // The mailbox counts the failures, and an earlier leader or process may have started the calls that it has left.
  void add_unseen_attempts(const limited_call& call, calls::call& to) const {
    to.on_failures_counted(call.request.attempts);
    // The queue may have slept while the call waited for its permit.
    if (call.request.at <= (call.ticket.empty() || epochs_ == nullptr ? inherited_ : epochs_->used()))
      to.on_unseen_attempt(/*stop_by=*/0);
    if (workers_ && is_from_earlier_epoch(call) && epochs_->stop_by > node_.now())
      to.on_unseen_attempt(epochs_->stop_by);
  }

  [[nodiscard]] bool is_from_earlier_epoch(const limited_call& call) const {
    return epochs_ != nullptr && call.request.at <= epochs_->used();
  }

  [[nodiscard]] calls::policy policy_for(const queued_call* call) const {
    const auto& work = kind_->activity;
    const auto& delays = kind_->supervision.back_off;
    calls::policy usual{
        .attempts = std::min(port_.rules()->delivery_limit.value_or(UINT32_MAX), UINT32_MAX - 1) + 1,
        .retry_min = delays.minimum.count(),
        .retry_max = delays.maximum.count(),
        .timeout = work.timeout.count(),
        .heartbeat_timeout = work.heartbeat_timeout.count(),
        .jitter = delays.jitter,
        .stop_time = workers_ ? stop_time_of(node_) : 0};
    if (call == nullptr) return usual;
    usual.seed = call->request.at.value;
    // C++ cannot interrupt a thread, so the retries of one call leave one for the others.
    if (!kind_->reads_only_json() && work.threads > 1) usual.overdue_max = work.threads - 1;
    return call->options.problem().empty() ? usual.with(call->options) : usual;
  }

  [[nodiscard]] calls::carrier& carrier() {
    if (workers_) return *workers_;
    return threads_ ? static_cast<calls::carrier&>(*threads_) : no_carrier_;
  }

  // Returns true if the call is ready for its turn.
  [[nodiscard]] bool advance(queued_call& call) {
    auto& attempts = call.attempts;
    attempts.update();
    if ((attempts.is_due() || call.deadline != 0) && is_abandoned(call)) attempts.cancel();
    if (attempts.state.is_cancelled()) return true;
    if (attempts.is_due()) {
      if (is_closed_ || is_kind_removed_ || !has_lease()) return false;
      if (needs_no_attempt(call)) return call.is_skipped = true;
      attempts.state.rules = policy_for(&call);
    }
    return decide(call) != decision::type::wait || (!threads_ && !workers_ && attempts.state.is_running());
  }

  decision::type decide(queued_call& call) {
    if (call.attempts.is_due()) {
      calls::limit_use limit{call.options, kind_->name, kind_->name};
      if (call.attempts.decide(limit).what == decision::type::start) start(call, std::move(limit));
      // The carrier may have rejected the call at once.
      if (workers_) call.attempts.update();
    }
    return call.attempts.pending().what;
  }

  [[nodiscard]] bool is_abandoned(const queued_call& call) const {
    return call.attempts.state.is_cancelled() ||
           (call.deadline != 0 && call.deadline <= node_.clock.date()) ||
           stored_.is_cancelled(*call.request.message);
  }

  [[nodiscard]] bool needs_no_attempt(const queued_call& call) {
    const auto& message = *call.request.message;
    const auto key = requests::options::of(message.properties()).key;
    return !call.options.problem().empty() || kind_->find_handler(type_of(message)) == nullptr ||
           (!key.empty() && key.size() <= requests::key_size_max && actor_.records.replies().find(key)) ||
           actor_.crashes->find_poison({nullptr,
                                        port_.described,
                                        {},
                                        message,
                                        call.request.at,
                                        actor_.crashes->find_key(node_.store.keys())},
                                       call.request.attempts);
  }

  // A node that was paused or cut off may not know that another leader has cancelled its calls.
  [[nodiscard]] bool has_lease() {
    auto& writes = port_.origin->journal;
    if (writes.has_lease()) return true;
    if (awaits_lease_->exchange(true)) return false;
    writes.when_leading([queue = port_.weak_from_this(), awaits = awaits_lease_] {
      *awaits = false;
      if (const auto alive = queue.lock()) alive->post(arrived{});
    });
    return false;
  }

  void start(queued_call& call, calls::limit_use limit) {
    const auto next = std::make_shared<running_call>();
    const auto& message = *call.request.message;
    next->request = call.request;
    next->format = body_format_of(message);
    next->idempotency_key = call.idempotency_key;
    next->activity = kind_->name;
    next->type = name_of_type(type_of(message));
    if (const auto trace = actor_.trace_of(call.request)) next->traceparent = trace->traceparent();
    next->timeout = call.attempts.state.rules.timeout;
    next->heartbeat_timeout = call.attempts.state.rules.heartbeat_timeout;
    next->queue = port_.weak_from_this();
    next->is_queue_woken = is_woken_;
    // The last heartbeat from a lost worker may not be stored yet.
    next->is_unsaved = call.last && call.last->is_unsaved;
    next->last_progress = next->is_unsaved
                              ? call.last->take_progress(0)
                              : running_call::progress{0, stored_.progress_of(call.idempotency_key)};
    next->earlier_progress = next->last_progress.text;
    next->output = output_for(call);
    if (call.last && call.last->output) call.last->output->close();
    call.last = next;
    auto terms = call.attempts.begin(next, std::move(limit));
    if (workers_) return workers_->start(next, std::move(terms), kinds_version_);
    if (threads_) threads_->start(next);
  }

  // --- the turn of a call ---

  // The reply repeats this header, so that the run cancels the call before it compensates.
  void mark_open_ends(queued_call& call) const {
    if (call.attempts.pending().what != decision::type::succeed) return;
    const auto& so_far = call.attempts.state.so_far();
    const auto now = node_.now();
    if (so_far.overdue == 0 && so_far.stop_by <= now &&
        (!is_from_earlier_epoch(call) || inherited_stop(0, node_.clock.date() - now).by_thread <= now))
      return;
    auto& message = call.request.message;
    message = with_header(message, requests::unconfirmed_header, field_value::of_bool(true));
  }

  answer take_call(queued_call& call, request& asked) {
    if (is_abandoned(call)) {
      call.attempts.cancel();
      return handling::without_effect();
    }
    if (const auto why = call.options.problem(); !why.empty()) return handling::rejected(why);
    if (!threads_ && !workers_ && !call.is_skipped) run_here(call);
    const auto& next = call.attempts.pending();
    if (next.what == decision::type::ask_for_permit) return wait_for_permit(call, asked);
    // The call had used its attempts before a restart.
    if (next.what == decision::type::fail && next.reason.empty() && !call.last)
      return {.what = verdict::rejected, .why = {}, .is_last_attempt = true};
    const actor_kind::handler apply = [&call](raw_turn& turn, std::span<const std::byte>, body_format) {
      apply_decision(call, turn);
    };
    asked.handle = &apply;
    if (call.last) asked.prepared_for = call.last->took;
    auto out = take_request(asked);
    out.prepared_for = asked.prepared_for;
    if (out.what != verdict::failed || next.what == decision::type::succeed || call.is_skipped) return out;
    if (next.is_poison) workers_->report_poison(*call.last);
    out.thrown = call.last && call.last->end() != nullptr ? call.last->end()->thrown : nullptr;
    out.is_last_attempt = next.what == decision::type::fail;
    if (!out.is_last_attempt) out.retry_delay = std::max<std::int64_t>(next.until - asked.when.now, 1);
    out.is_delay_named = call.last && call.last->end() != nullptr && call.last->end()->retry_after != 0;
    call.attempts.on_applied();
    return out;
  }

  // A test node has one thread. Its attempts take no time, and start only when their turn is next.
  void run_here(queued_call& call) {
    call.attempts.update();
    if (decide(call) != decision::type::wait || !call.last || !call.last->begin(node_.now())) return;
    call.last->finish(run_attempt(*call.last, kind_->activity, port_, *actor_.crashes),
                      calls::attempt::code_state::ended);
    call.attempts.update();
  }

  static void apply_decision(queued_call& call, raw_turn& turn) {
    const auto& next = call.attempts.pending();
    if (call.is_skipped) throw turn_error{"the call was not started, because it had crashed a node before"};
    if (next.what == decision::type::reject) return turn.reject(next.reason);
    if (next.what != decision::type::succeed) throw turn_error{next.reason};
    if (has_written(call)) send_part(turn, call.last->output->rest());
    try {
      call.last->reply(turn);
    } catch (const std::exception& why) {
      // A reply that was built but not delivered is sent again, without another attempt.
      if (turn.first_reply()) throw;
      call.attempts.on_unstorable(std::string{"the call's result cannot be stored: "} + why.what());
      throw turn_error{next.reason};
    }
  }

  answer wait_for_permit(queued_call& call, request& asked) {
    limited_call waiting = call;
    if (waiting.ticket.empty())
      waiting.ticket = name_of_call(*call.request.message) + '.' + std::to_string(random_id(node_));
    return actor_.with_own_turn(asked, [&](raw_turn& turn) {
      stored_.put(waiting);
      permits::wait(turn, call.options.limit_or(kind_->name), call.options.limit_key, waiting.ticket);
    });
  }

  void erase_records(const queued_call* call, const request& asked, answer& out) {
    bool has_erased = call != nullptr && stored_.erase(call->ticket, call->idempotency_key);
    if (!has_other_calls(asked.when)) has_erased = stored_.erase_unused() || has_erased;
    if (!has_erased) return;
    entries_.commit_turn(asked.sent.writes);
    out.changed = true;
  }

  // A dead letter that waits for its queue counts, too: after a crash, it is delivered again.
  static bool has_other_calls(const occasion& when) {
    expects(when.box != nullptr, "the messages of an activity are in its mailbox");
    return when.box->whole_count() > 1;
  }

  // Between its deliveries, a call stays in memory only if the mailbox does not know all about its attempts.
  void keep(std::unique_ptr<queued_call> call, const answer& how, bool has_left, std::int64_t now) {
    if (!has_left && call->last && call->last->is_unsaved) ended_unsaved_.push_back(call->last);
    const auto& so_far = call->attempts.state.so_far();
    const auto next = call->attempts.pending().what;
    const bool has_succeeded = next == decision::type::succeed && !call->attempts.state.is_cancelled();
    const bool needs_memory = has_succeeded ? !has_left : so_far.lost != 0 || so_far.stop_by != 0;
    if (!needs_memory && so_far.overdue == 0 && so_far.stop_by <= now) return;
    call->kept_until = !needs_memory ? now
                       : next == decision::type::ask_for_permit && !has_left
                           ? never
                           : now + how.retry_delay + retention;
    const auto at = call->request.at;
    kept_[at] = std::move(call);
  }

  // A cancellation may still ask about a lost attempt after its stop time.
  [[nodiscard]] static std::int64_t expiry_of(const queued_call& kept) {
    const auto& so_far = kept.attempts.state.so_far();
    if (so_far.overdue != 0) return never;
    if (kept.attempts.pending().what == decision::type::succeed)
      return std::max(kept.kept_until, so_far.stop_by);
    return std::max(kept.kept_until, so_far.stop_by != 0 ? so_far.stop_by + retention : 0);
  }

  void reply_rejected(raw_turn& turn, const std::string& why) override {
    const auto kept = dying_ ? kept_.find(dying_->request.at) : kept_.end();
    auto state = kept != kept_.end() ? kept->second->attempts.state : calls::call{};
    if (dying_) add_unseen_attempts(*dying_, state);
    calls::reply_rejected(turn, turn.caller(), why, state.so_far(), raw_turn::reply_way::now);
  }

  // --- cancellations ---

  [[nodiscard]] std::vector<queued_call*> calls_named(const std::string& name) const {
    std::vector<queued_call*> out;
    for (const auto* const among : {&held_, &kept_}) {
      for (const auto& [at, call] : *among) {
        if (name_of_call(*call->request.message) == name) out.push_back(call.get());
      }
    }
    return out;
  }

  // A call that has waited for its retry since before a restart has had no delivery here.
  void find_inherited_delays(const mailbox& box) {
    if (std::exchange(knows_inherited_delays_, true)) return;
    for (const auto& one : box.deliveries_so_far().returned) {
      if (one.change.due == 0 || one.at > inherited_) continue;
      const auto stored = node_.store.load(port_.id, {{one.at, one.at}, 1, 0, /*may_find_none=*/true});
      const auto call = stored && !stored->empty()
                            ? call_in({.at = one.at, .message = stored->front().message})
                            : std::nullopt;
      if (call) delayed_.emplace(name_of_call(*call->request.message), one.at);
    }
  }

  // The call leaves with its next delivery. Until then, the activity would be listed as failing.
  void end_delay_of(const std::string& name, const mailbox& box) {
    if (box.delayed_count() == 0) return;
    find_inherited_delays(box);
    for (auto one = delayed_.lower_bound({name, {}}); one != delayed_.end() && one->first == name;
         one = delayed_.erase(one))
      cancelled_.push_back(one->second);
  }

  answer take_cancellation(request& asked) {
    if (asked.when.box != nullptr) end_delay_of(name_of_call(*asked.message.message), *asked.when.box);
    const actor_kind::handler apply = [&](raw_turn& turn, std::span<const std::byte>, body_format) {
      const auto& order = *asked.message.message;
      if (has_other_calls(asked.when) && node_.faults.in_workflows != "cancel_forgotten")
        stored_.record_cancellation(asked.message, asked.when.box->oldest());
      while (const auto call = stored_.find_named(name_of_call(order))) {
        permits::leave(turn, call_options::of(call->request.message->properties()).limit_or(kind_->name),
                       call->ticket);
        stored_.erase(call->ticket, call->idempotency_key);
      }
      confirm_when_closed(asked, turn);
    };
    asked.handle = &apply;
    return take_request(asked);
  }

  // While an attempt may still be running, a reminder brings the cancellation back.
  void confirm_when_closed(const request& asked, raw_turn& turn) {
    constexpr std::int64_t check_delay_min = 10, check_delay_max = 5000, confirmation_time = 5000;
    const auto& order = asked.message.message;
    const requests::options& times = asked;
    const auto now = asked.when.now;
    calls::record all;
    for (auto* const call : calls_named(name_of_call(*order))) {
      call->attempts.cancel();
      all.overdue += call->attempts.state.so_far().overdue;
      all.stop_by = std::max(all.stop_by, call->attempts.state.so_far().stop_by);
    }
    if (times.cancelled_at == 0) return;
    // The thread may belong to the handler that a rebuild has replaced.
    if (threads_ && threads_->is_running(name_of_call(*order))) ++all.overdue;
    calls::call closing{all};
    const auto unseen = inherited_stop(times.started_at, turn.now() - now);
    closing.on_unseen_attempt(unseen.by_worker);
    closing.on_unseen_attempt(unseen.by_thread);
    const auto next = closing.on_cancel(now);
    if (next.what != decision::type::wait) return calls::confirm_cancellation(turn, turn.caller(), next.what);
    const auto stop_by = std::max(all.stop_by, unseen.by_worker);
    const auto deadline = calls::announce_end_of_wait(
        turn, times, stop_by > now ? turn.now() + (stop_by - now) + confirmation_time : 0);
    if (turn.now() + check_delay_min >= deadline) return;
    const auto delay =
        next.until != 0 ? next.until - now
                        : std::clamp((turn.now() - times.cancelled_at) / 4, check_delay_min, check_delay_max);
    asked.sent.writes.timers.push_back(
        {{actor_.state.path, "cancel " + name_of_call(*order),
          now + std::min(delay, (deadline - turn.now()) / 2), 0,
          with_header(order, requests::deadline_header, field_value::of_long(deadline))}});
  }

  // An earlier leader, or a worker of an earlier process, may run a call until these times. 0: it has none.
  struct unseen_stops {
    std::int64_t by_worker = 0, by_thread = 0;
  };
  // `started_at` is the date of the call's step. `offset` converts a time of the node to a date.
  [[nodiscard]] unseen_stops inherited_stop(std::int64_t started_at, std::int64_t offset) const {
    constexpr std::int64_t clock_tolerance = 1000;  // between two nodes
    if (!threads_ && !workers_) return {};
    const bool had_other_leader = started_at <= epochs_->taken_over_at + clock_tolerance;
    const bool had_other_worker = workers_ && (had_other_leader || started_at <= epochs_->restarted_at);
    return {had_other_worker ? epochs_->stop_by : 0,
            had_other_leader ? epochs_->taken_over_at - offset + kind_->activity.time_limit.count() : 0};
  }

  // --- outputs ---

  [[nodiscard]] std::shared_ptr<outputs::attempt_output> output_for(const queued_call& call) {
    const auto properties = call.request.message->properties();
    const auto run = reply_to_of(properties).value_or("");
    const auto workflow = requests::is_step(run, correlation_id_of(properties).value_or(""))
                              ? kinds_of(node_).find_kind(kind_in_name(run))
                              : nullptr;
    if (!workflow || workflow->outputs.empty()) return nullptr;
    has_outputs_ = true;
    return outputs::make_attempt_output(
        node_, *workflow,
        {.follows_others = call.attempts.state.so_far().may_have_effect || call.request.attempts != 0,
         .may_block = threads_ != nullptr,
         .wake = [queue = port_.weak_from_this()] { wake_queue(queue); }});
  }

  // Its reply must then not overtake the values.
  [[nodiscard]] static bool has_written(const queued_call& call) {
    return call.last && call.last->output && call.last->output->is_used();
  }

  static void send_part(raw_turn& turn, const outputs::output_part& part) {
    const auto body = json_text(part.json());
    const auto run = turn.caller();
    turn.post_raw(run.to,
                  {std::string{requests::write_type}, std::as_bytes(std::span{body}), body_format::json},
                  {run.correlation}, /*must_exist=*/false);
  }

  // Sends the next parts of all calls. Returns nullopt if there are none.
  std::optional<answer> send_outputs(outgoing& sent, const occasion& when) {
    bool has_sent = false;
    for (const auto& [at, call] : held_) {
      const auto part = call->last ? call->last->take_output() : std::nullopt;
      if (!part) continue;
      entries_.discard_turn();
      outgoing own;
      const auto out = actor_.outside_of_turn({call->request, own, when},
                                              [&part](raw_turn& turn) { send_part(turn, *part); });
      if (out.what != verdict::done) {
        cancel_reservations(own);
        call->last->output->close(out.why);
        call->last->finish({calls::attempt_end::type::failed, "its output cannot be sent: " + out.why},
                           calls::attempt::code_state::running);
        carrier().ask_to_stop(*call->last);
        port_.post(arrived{});
        continue;
      }
      sent.append(std::move(own));
      unwritten_outputs_.push_back(call->last->output);
      has_sent = true;
    }
    return has_sent ? std::optional{answer{}} : std::nullopt;
  }

  // --- heartbeats ---

  // The last heartbeat of an attempt that has not succeeded is stored at once.
  [[nodiscard]] std::shared_ptr<running_call> next_unsaved(std::int64_t now) {
    if (!ended_unsaved_.empty()) {
      auto last = std::move(ended_unsaved_.back());
      ended_unsaved_.pop_back();
      return last;
    }
    for (const auto& [at, call] : held_) {
      if (call->last && call->last->is_unsaved && call->last->next_save_at <= now) return call->last;
    }
    return nullptr;
  }

  answer store_progress(running_call& call, outgoing& sent, const occasion& when) {
    const auto last = call.take_progress(when.now);
    entries_.discard_turn();
    request asked{call.request, sent, when};
    auto out = actor_.with_own_turn(asked, [&](raw_turn& turn) {
      call_heartbeat{last.at, call.request.attempts + 1U,
                     last.text.empty() || kind_->reads_only_json()
                         ? last.text
                         : json_text(boost::json::value(json_of_text(last.text)))}
          .send_to(turn.caller(), turn);
      stored_.set_progress(call.idempotency_key, last.text);
      count_heartbeat(node_, kind_->name);
    });
    if (out.what == verdict::done) return out;
    entries_.discard_turn();
    cancel_reservations(sent);
    if (!std::exchange(has_warned_, true))
      node_.log(node_context::severity::warning,
                port_.described + " cannot store the progress of a call: " + out.why);
    return handling::without_effect();
  }

  node_context& node_ = actor_.node;
  queue_port& port_ = actor_.port;
  const std::shared_ptr<const actor_kind>& kind_ = actor_.kind;
  const key_epochs* const epochs_ = actor_.epochs.get();
  actor_entries& entries_ = actor_.entries;
  // At most one of these two is set. The carriers outlive the calls.
  const std::shared_ptr<activity_threads> threads_;
  const std::unique_ptr<remote_calls> workers_;
  no_carrier no_carrier_;
  // The mailbox had the messages up to this one when the actor woke.
  const sequence inherited_{port_.last_sequence};
  stored_calls stored_{entries_};
  call_map held_;  // by their deliveries
  call_map kept_;  // by their requests
  std::vector<std::shared_ptr<running_call>> ended_unsaved_;
  std::set<std::pair<std::string, sequence>> delayed_;  // the calls that wait for a retry, by `name_of_call`
  std::vector<sequence> cancelled_;  // They have left `delayed_`, but the mailbox still delays them.
  bool knows_inherited_delays_ = false;
  mutable std::optional<limited_call> dying_;  // from the mark of its dead letter until the reply
  // True while the journal will wake the queue when it has its lease again.
  const std::shared_ptr<std::atomic<bool>> awaits_lease_ = std::make_shared<std::atomic<bool>>(false);
  const std::shared_ptr<std::atomic<bool>> is_woken_ = std::make_shared<std::atomic<bool>>(false);
  bool has_warned_ = false;   // of progress that it cannot store
  bool has_outputs_ = false;  // A run with outputs has called it since it woke.
  bool is_closed_ = false;
};

}  // namespace

std::unique_ptr<message_handler> make_activity_queue(actor_parts parts,
                                                     std::shared_ptr<activity_threads> threads) {
  return std::make_unique<activity_queue>(std::move(parts), std::move(threads));
}

}  // namespace posthorn

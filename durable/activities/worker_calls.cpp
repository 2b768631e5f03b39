#include "durable/activities/worker_calls.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/dead_letters/recalled_requests.hpp"
#include "broker/queues/vhost.hpp"
#include "durable/activities/worker_queue.hpp"
#include "durable/calls/call_heartbeat.hpp"
#include "durable/calls/call_replies.hpp"
#include "durable/calls/open_call.hpp"
#include "durable/controls/limits/limit_messages.hpp"
#include "durable/encoding/flat_records.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/turns/json_bodies.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/turns/message_handler.hpp"
#include "durable/turns/wait_checks.hpp"
#include "durable/workflow.capnp.h"
#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/queue/dead_letter.hpp"

#include <algorithm>
#include <charconv>

namespace posthorn::workflows {

namespace {

using calls::decision;
using worker_queue::dropped_type;

constexpr std::string_view calls_map = "calls";

struct worker_policy {
  std::string queue, dead_letter_queue;
  capnp::StructSchema request, result;
  calls::policy usual;
};

// The values are stored.
enum class worker_permit : std::uint8_t { none, awaited, held };

// The fields of `WorkerCall` in durable/workflow.capnp that are not in its `calls::call`.
struct worker_call {
  std::string caller, request, idempotency_key;  // The request is empty once the call has ended.
  std::int64_t deadline = 0;
  bool is_recalled = false;
  std::vector<std::byte> properties{};
  std::string progress{};
  std::int64_t timeout_at = 0, heartbeat_due = 0;
  worker_permit permit = worker_permit::none;
  bool may_be_lost = false;
};

class worker_turn {
public:
  worker_turn(raw_turn& turn, const worker_policy& policy) : turn_{turn}, policy_{policy} {}

  void on_request(std::span<const std::byte> body, body_format format) {
    const auto sender = turn_.caller();
    if (sender.to.starts_with(policy_.queue + '/') && is_step_of(sender)) {
      constexpr std::string_view empty = "{}";
      return turn_.post_raw(sender.to,
                            {std::string{dropped_type}, std::as_bytes(std::span{empty}), body_format::json},
                            {sender.correlation}, /*must_exist=*/false);
    }
    take_options();
    call_.request = json_body_of(
        policy_.request, flat_body(policy_.request, body, format, unknown_fields_of(turn_.message())));
    if (const auto& caller = turn_.defer(); !caller.to.empty()) call_.caller = caller.text();
    call_.idempotency_key = turn_.idempotency_key();
    call_.deadline = requests::options::of(turn_.message().properties()).deadline;
    key_ =
        is_step_of(sender) ? key_of_step(sender) : 'c' + std::to_string(lasting_hash(call_.idempotency_key));
    state_.rules = policy_.usual.with(options_);
    on_due();
  }

  void on_cancel() {
    key_ = key_of_step(turn_.caller());
    // The call has ended, but a worker may still hold an attempt that has timed out.
    if (!load()) call_.caller = turn_.caller().text();
    if (state_.is_cancelled()) return;
    (void)state_.on_cancel(now());
    if (call_.permit == worker_permit::awaited) leave_limit();
    worker_queue::recall(turn_, policy_.queue, correlation());
    const auto times = requests::options::of(turn_.message().properties());
    if (times.cancelled_at == 0) return erase();
    call_.deadline = calls::announce_end_of_wait(turn_, times);
    on_reminder(/*is_current=*/false);
  }

  void on_reply() {
    auto id = turn_.correlation_id().value_or("");
    const bool is_open = load_own(id);
    const auto& reply = turn_.message();
    if (const auto offer = permits::offer_in(reply)) return on_offer(*offer);
    const auto type = worker_queue::type_of(reply, policy_.queue);
    // The queue has delivered the request before, to a worker that was lost or has requeued it.
    const bool is_redelivered = id.ends_with(recalled_requests::redelivered_suffix);
    if (is_redelivered) id.remove_suffix(recalled_requests::redelivered_suffix.size());
    if (is_redelivered || requests::options::of(reply.properties()).is_unconfirmed)
      state_.on_unseen_attempt(now());
    const bool is_current = id == correlation();
    if (type == requests::heartbeat_type)
      return on_heartbeat(is_open && is_current && state_.is_running() && !state_.is_cancelled());
    if (!is_open) return;
    if (type == requests::due_type) return on_reminder(is_current);
    if (type == recalled_requests::removed_type || type == recalled_requests::absent_type)
      return on_recalled(type == recalled_requests::removed_type);
    const auto how = worker_queue::end_in(reply, type, policy_.result, result_);
    // The result or the rejection of an earlier attempt is as good as any.
    const bool is_final = how.what <= calls::attempt_end::type::rejected && !call_.request.empty();
    if (how.what == calls::attempt_end::type::done && !is_current && !state_.is_cancelled())
      worker_queue::recall(turn_, policy_.queue, correlation());
    if (how.what == calls::attempt_end::type::done || (is_current && state_.is_running()) ||
        (is_final && !state_.is_cancelled()))
      on_end(how);
  }

  void forget(const std::string& key) {
    key_ = key;
    if (!load()) return;
    // The caller of a cancelled call waits for a confirmation that no attempt is running, which this turn cannot give.
    if (const auto caller = reply_address::parse(call_.caller); caller && !state_.is_cancelled())
      calls::reply_forgotten(turn_, *caller);
    erase();
  }

  // --- after a loss of data ---

  // A queue answers no probe. The attempt is therefore recalled, and published again once no worker has it.
  void check(const std::string& key, bool is_torn) {
    key_ = key;
    if (!load() || state_.is_cancelled()) return;
    if (call_.permit == worker_permit::awaited && is_torn)
      wait_checks::probe(turn_, {permits::actor_of_limit(options_.limit_or(policy_.queue)), ticket()});
    if (!state_.is_running() || call_.timeout_at != 0 || call_.heartbeat_due != 0) return;
    call_.may_be_lost = true;
    worker_queue::recall(turn_, policy_.queue, correlation());
    store();
  }

  // A limit asks for its permit, and a run for its call.
  bool has(const open_wait& wait) {
    if (load_own(wait.correlation)) return call_.permit != worker_permit::none;
    key_ = key_of_step({wait.peer, wait.correlation});
    return load();
  }

  void on_wait_lost(const open_wait& wait) {
    if (load_own(wait.correlation) && call_.permit == worker_permit::awaited) wait_for_permit();
  }

private:
  static constexpr std::size_t key_size_max = 32;

  // Loads the call that one of this actor's correlation ids belongs to.
  bool load_own(std::string_view id) {
    const auto rest = requests::rest_of(id, turn_.self(), requests::step_prefix);
    key_ = rest.substr(0, std::min(rest.find('.'), key_size_max));
    return !key_.empty() && load();
  }

  static bool is_step_of(const reply_address& sender) {
    return requests::is_step(sender.to, sender.correlation);
  }
  static std::string key_of_step(const reply_address& sender) {
    return 's' + std::to_string(lasting_hash(sender.correlation));
  }
  [[nodiscard]] std::string correlation() const {
    return requests::correlation_for(turn_.self(), requests::step_prefix,
                                     key_ + '.' + std::to_string(state_.so_far().failed));
  }
  [[nodiscard]] typed_message request() const {
    return {struct_name(policy_.request), std::as_bytes(std::span{call_.request}), body_format::json};
  }

  [[nodiscard]] node_context& node() const { return turn_.context().node; }
  // Returns the time by the clock for durations.
  [[nodiscard]] std::int64_t now() const { return turn_.context().when.now; }

  void take_options() {
    const auto properties = turn_.message().properties();
    options_ = call_options::of(properties);
    if (options_ == call_options{}) return;
    if (const auto why = options_.problem(); !why.empty()) throw permanent_failure{why};
    call_.properties.assign(properties.begin(), properties.end());
  }

  // --- permits ---

  [[nodiscard]] std::string ticket() const {
    return requests::correlation_for(turn_.self(), requests::step_prefix, key_ + ".permit");
  }

  void wait_for_permit() {
    permits::wait(turn_, options_.limit_or(policy_.queue), options_.limit_key, ticket(),
                  permits::tenure::lasting);
    call_.permit = worker_permit::awaited;
  }

  void on_offer(const permits::offer& offer) {
    // After a loss of data, the limit may have a call that this actor does not know.
    if (call_.permit == worker_permit::none && offer.number != 0 && permits::is_limited(node(), offer.limit))
      permits::leave(turn_, offer.limit, ticket());
    if (call_.permit != worker_permit::awaited) return;
    call_.permit = offer.number == 0 ? worker_permit::none : worker_permit::held;
    on_due();
  }

  void leave_limit() {
    if (std::exchange(call_.permit, worker_permit::none) != worker_permit::none)
      permits::leave(turn_, options_.limit_or(policy_.queue), ticket());
  }

  // --- heartbeats and timeouts ---

  void on_heartbeat(bool is_wanted) {
    const auto body = turn_.message().body();
    const std::string_view progress{reinterpret_cast<const char*>(body.data()), body.size()};
    const auto why = progress.empty() ? std::string{} : problem_of_progress(progress);
    if (is_wanted) why.empty() ? store_heartbeat(progress) : on_failure(why);
    // A worker may copy all properties of its request, and so name this actor.
    const auto worker = turn_.caller();
    if (worker.to.empty() || turn_.is_actor(worker.to)) return;
    if (!is_wanted || !why.empty())
      return turn_.reply_status(worker, requests::stop_type, raw_turn::reply_way::now);
    const std::string last = call_.progress.empty() ? "null" : call_.progress;
    turn_.reply_raw(
        {std::string{requests::continue_type}, std::as_bytes(std::span{last}), body_format::json});
  }

  void store_heartbeat(std::string_view progress) {
    if (!progress.empty()) call_.progress = progress;
    const auto timeout = state_.rules.heartbeat_timeout;
    if (timeout != 0 && std::exchange(call_.heartbeat_due, now() + timeout) == 0) await_heartbeat();
    if (const auto caller = reply_address::parse(call_.caller))
      call_heartbeat{turn_.now(), state_.so_far().failed + 1, call_.progress}.send_to(*caller, turn_);
    store();
    count_heartbeat(node(), policy_.queue);
  }

  // One reminder serves both timeouts. Further heartbeats do not move it.
  void await_heartbeat() {
    const auto due =
        call_.timeout_at == 0 ? call_.heartbeat_due : std::min(call_.timeout_at, call_.heartbeat_due);
    turn_.remind_step(key_, std::chrono::milliseconds{due - now()}, correlation());
  }

  void on_reminder(bool is_current) {
    if (state_.is_cancelled()) {
      if (turn_.now() >= call_.deadline) return erase();
      turn_.remind_step(key_, std::chrono::milliseconds{call_.deadline - turn_.now()}, correlation());
      return close_if_ended();
    }
    if (!is_current) return;
    if (!state_.is_running()) return call_.request.empty() ? erase() : on_due();
    if (call_.heartbeat_due == 0 || (call_.timeout_at != 0 && call_.timeout_at <= now()))
      return on_failure("no worker replied within " + std::to_string(state_.rules.timeout) + " ms");
    if (now() < call_.heartbeat_due) return await_heartbeat();
    on_failure(report_missed_heartbeat(node(), policy_.queue, state_.rules.heartbeat_timeout));
  }

  // --- attempts ---

  void on_due() {
    using calls::permit_state;
    const bool is_limited = calls::limit_use{options_, policy_.queue, policy_.queue}.is_in_force(node());
    apply(state_.on_due(call_.permit == worker_permit::held ? permit_state::held
                        : is_limited                        ? permit_state::missing
                                                            : permit_state::needless,
                        now()));
  }

  void on_failure(std::string why) { on_end({calls::attempt_end::type::failed, std::move(why)}); }

  // The queue knows which attempts a worker still holds, so none counts as overdue here.
  void on_end(const calls::attempt_end& how) {
    const auto caller = reply_address::parse(call_.caller);
    if (caller && !how.reason.empty())
      turn_.note_failed_attempt(caller->correlation, state_.so_far().failed + 1, how.reason);
    const auto next = state_.on_end(how, /*is_overdue=*/false, now());
    state_.is_cancelled() && next.what != decision::type::succeed ? close_if_ended() : apply(next);
  }

  void on_recalled(bool is_removed) {
    const bool is_gone = std::exchange(call_.may_be_lost, false) || is_removed;
    call_.is_recalled = state_.is_cancelled();
    if (!state_.is_running() || !(call_.is_recalled ? is_removed : is_gone))
      return call_.is_recalled ? close_if_ended() : store();
    // The loss of data may have taken the reply of a worker.
    on_end({is_removed ? calls::attempt_end::type::unstarted : calls::attempt_end::type::interrupted});
  }

  void close_if_ended() {
    const auto next = state_.on_cancel(now());
    if (!call_.is_recalled || next.what < decision::type::close) return store();
    if (const auto caller = reply_address::parse(call_.caller))
      calls::confirm_cancellation(turn_, *caller, next.what);
    erase();
  }

  void apply(const decision& next) {
    const auto caller = reply_address::parse(call_.caller);
    switch (next.what) {
      case decision::type::start: return publish();
      case decision::type::repeat: return on_due();
      case decision::type::ask_for_permit: wait_for_permit(); return store();
      case decision::type::retry:
        leave_limit();
        turn_.remind_step(key_, std::chrono::milliseconds{next.until - now()}, correlation());
        return store();
      case decision::type::succeed:
        if (caller) reply_in_format(turn_, *caller, policy_.result, result_, raw_turn::reply_way::deferred);
        return erase();
      default: return give_up(next, caller);
    }
  }

  void publish() {
    const std::chrono::milliseconds timeout{state_.rules.timeout};
    auto time_left = timeout;
    if (call_.deadline != 0) {
      const std::chrono::milliseconds until_deadline{call_.deadline - turn_.now()};
      if (until_deadline.count() <= 0) return erase();
      time_left = time_left.count() == 0 ? until_deadline : std::min(time_left, until_deadline);
    }
    const auto id = correlation();
    worker_queue::publish(
        turn_, policy_.queue,
        {request(), id,
         call_.idempotency_key.size() <= envelope::name_size_max ? call_.idempotency_key : key_,
         state_.so_far().failed, state_.rules.heartbeat_timeout, time_left});
    if (timeout.count() != 0) turn_.remind_step(key_, timeout, id);
    call_.timeout_at = timeout.count() != 0 ? now() + timeout.count() : 0;
    call_.heartbeat_due = 0;
    store();
  }

  // Someone may have deleted the queue. The turn then runs again, until the queue is back.
  void await_dead_letter_queue() const {
    if (turn_.context().where.find_queue(policy_.dead_letter_queue) != nullptr) return;
    declare_queue command;
    command.name = policy_.dead_letter_queue;
    command.durable = true;
    if (const auto vhost = node().actors_vhost.lock())
      vhost->post(topology_request{{}, 0, std::move(command)});
    throw turn_postponed{"the queue " + in_quotes(policy_.dead_letter_queue) + " is being declared"};
  }

  // The request has left the mailbox long ago, so this makes it anew. `run` is empty unless a run handles the failure.
  void post_dead_letter(const decision& last, std::string_view why, std::string_view run) {
    const auto& in = turn_.context();
    const auto* const queue = in.where.find_queue(policy_.dead_letter_queue);
    if (queue == nullptr || !(*queue)->port) return;
    const auto asked = request();
    basic_properties properties;
    properties.content_type = "application/json";
    properties.delivery_mode = std::uint8_t{2};
    properties.type = std::string{asked.type};
    auto& headers = properties.headers.emplace();
    if (!run.empty()) headers.set(handled_header, field_value::of_string(run));
    if (in.trace != nullptr) in.trace->add_to(headers);
    std::string encoded;
    encode_properties(properties, encoded);
    const auto message =
        make_envelope("", turn_.self(), std::as_bytes(std::span{encoded}), /*persistent=*/true, asked.body);
    death event;
    event.queue = turn_.self();
    event.reason =
        last.what == decision::type::reject ? death_reason::rejected : death_reason::delivery_limit;
    event.time = std::chrono::seconds{turn_.now() / 1000};
    event.routing_key = policy_.dead_letter_queue;
    event.text = why;
    const auto letter = make_dead_letter(*with_turn_key(message, call_.idempotency_key, in.path), event);
    if (!letter) throw turn_error{letter.error().text};
    const auto port = port_of(**queue).shared_from_this();
    turn_.send_to({&port, 1}, *letter);
  }

  void give_up(const decision& last, const std::optional<reply_address>& caller) {
    const bool is_for_run = caller && is_step_of(*caller);
    const bool leaves_letter = !is_for_run || !turn_.context().kind.drops_handled_failures;
    if (leaves_letter) await_dead_letter_queue();
    constexpr auto way = raw_turn::reply_way::deferred;
    const auto& so_far = state_.so_far();
    const auto why = last.reason.empty() ? "the call has used all its attempts" : last.reason;
    if (caller && last.what == decision::type::reject) {
      calls::reply_rejected(turn_, *caller, why, so_far, way);
    } else if (caller) {
      turn_.reply_error(*caller, why, way, requests::exception_mark::whole);
    }
    if (leaves_letter) post_dead_letter(last, why, is_for_run ? std::string_view{caller->to} : "");
    if (!is_for_run || so_far.stop_by == 0) return erase();
    // The run cancels the call next, and has to learn of the lost attempt.
    leave_limit();
    call_.request.clear();
    turn_.remind_step(key_, std::chrono::hours{1}, correlation());
    store();
  }

  bool load() {
    const auto found = turn_.map_get(calls_map, key_);
    if (!found) return false;
    auto reader = record_reader(*found);
    const auto in = reader.getRoot<stored_workflow::WorkerCall>();
    call_ = {text_string(in.getCaller()),
             text_string(in.getRequest()),
             text_string(in.getIdempotencyKey()),
             in.getDeadline(),
             in.getIsRecalled(),
             byte_vector(in.getProperties()),
             text_string(in.getProgress()),
             in.getTimeoutAt(),
             in.getHeartbeatDue(),
             static_cast<worker_permit>(in.getPermit()),
             in.getMayBeLost()};
    if (!call_.properties.empty()) options_ = call_options::of(call_.properties);
    state_ = calls::call{{.failed = in.getAttempts(),
                          .stop_by = in.getStopBy(),
                          .may_have_effect = in.getAttempts() != 0 || in.getStopBy() != 0},
                         /*is_running=*/!in.getWaitsForRetry()};
    state_.rules = policy_.usual.with(options_);
    if (in.getIsCancelled()) (void)state_.on_cancel(now());
    return true;
  }

  void store() {
    const auto flat = flat_record<stored_workflow::WorkerCall>(call_.request.size(), [this](auto out) {
      out.setCaller(call_.caller);
      out.setRequest(call_.request);
      out.setIdempotencyKey(call_.idempotency_key);
      out.setAttempts(state_.so_far().failed);
      out.setStopBy(state_.so_far().stop_by);
      out.setDeadline(call_.deadline);
      out.setWaitsForRetry(!state_.is_running());
      out.setIsCancelled(state_.is_cancelled());
      out.setIsRecalled(call_.is_recalled);
      if (!call_.properties.empty()) out.setProperties(data_reader(call_.properties));
      if (!call_.progress.empty()) out.setProgress(call_.progress);
      out.setTimeoutAt(call_.timeout_at);
      out.setHeartbeatDue(call_.heartbeat_due);
      out.setMayBeLost(call_.may_be_lost);
      out.setPermit(static_cast<std::uint8_t>(call_.permit));
    });
    turn_.map_put(calls_map, key_, {type_text(capnp::typeId<stored_workflow::WorkerCall>()), flat});
  }

  void erase() {
    leave_limit();
    turn_.map_erase(calls_map, key_);
    turn_.cancel_reminder(key_);
  }

  raw_turn& turn_;
  const worker_policy& policy_;
  std::string key_;  // of the call's entry and of its reminder
  worker_call call_;
  calls::call state_;
  call_options options_;
  std::vector<std::byte> result_;
};

class worker_waits final : public wait_checker {
public:
  explicit worker_waits(std::shared_ptr<const worker_policy> policy) : policy_{std::move(policy)} {}

  std::string start(raw_turn& turn, bool is_torn, const std::string& after) const override {
    const auto page = turn.map_page(calls_map, after, page_size);
    for (const auto& one : page) worker_turn{turn, *policy_}.check(one.key, is_torn);
    return page.empty() ? "" : page.back().key;
  }
  [[nodiscard]] request_state find(raw_turn& turn, const open_wait& wait) const override {
    return worker_turn{turn, *policy_}.has(wait) ? request_state::present : request_state::absent;
  }
  void on_answer(raw_turn& turn, const open_wait& wait, request_state state) const override {
    if (state != request_state::present) worker_turn{turn, *policy_}.on_wait_lost(wait);
  }
  bool on_forget(raw_turn& turn) const override {
    const auto page = turn.map_page(calls_map, "", page_size);
    for (const auto& one : page) worker_turn{turn, *policy_}.forget(one.key);
    return !page.empty() && !turn.map_page(calls_map, page.back().key, 1).empty();
  }

private:
  std::shared_ptr<const worker_policy> policy_;
};

}  // namespace

actor_kind::handler serve_by_workers(actor_kind& kind, capnp::StructSchema request,
                                     capnp::StructSchema result) {
  using bytes = std::span<const std::byte>;
  const calls::policy usual{std::min(kind.rules.delivery_limit.value_or(0), UINT32_MAX - 1) + 1,
                            kind.supervision.back_off.minimum.count(),
                            kind.supervision.back_off.maximum.count(), kind.activity.timeout.count(),
                            kind.activity.heartbeat_timeout.count()};
  const auto policy = std::make_shared<const worker_policy>(
      worker_policy{kind.name, kind.dead_letter_queue(), request, result, usual});
  kind.handlers[std::string{requests::step_reply_type}] = [policy](raw_turn& turn, bytes, body_format) {
    worker_turn{turn, *policy}.on_reply();
  };
  kind.handlers[std::string{requests::cancel_type}] = [policy](raw_turn& turn, bytes, body_format) {
    worker_turn{turn, *policy}.on_cancel();
  };
  kind.waits = std::make_shared<worker_waits>(policy);
  kind.activity.worker_retries = kind.rules.delivery_limit.value_or(0);
  kind.activity.worker_back_off = kind.supervision.back_off;
  // The policy is for the workers. These turns fail only if the node has a problem.
  kind.rules.delivery_limit = actor_kind{}.rules.delivery_limit;
  kind.supervision = actor_kind{}.supervision;
  auto& queue = kind.worker_queue.emplace();
  queue.quorum = queue.at_least_once = true;
  queue.on_overflow = mailbox_rules::overflow::reject_publish;
  queue.dead_letter_exchange = "";
  queue.dead_letter_routing_key = kind.name + "/0";
  queue.delivery_limit = 20;
  return [policy](raw_turn& turn, bytes body, body_format format) {
    worker_turn{turn, *policy}.on_request(body, format);
  };
}

}  // namespace posthorn::workflows

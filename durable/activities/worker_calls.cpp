#include "durable/activities/worker_calls.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/dead_letters/recalled_requests.hpp"
#include "broker/queues/queue_port.hpp"
#include "durable/activities/activity_calls.hpp"
#include "durable/controls/limits/limit_messages.hpp"
#include "durable/encoding/flat_records.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/turns/json_bodies.hpp"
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

constexpr std::string_view calls_map = "calls";
// Tells an actor that the queue has dead-lettered one of its attempts.
constexpr std::string_view dropped_type = "posthorn.dropped";

struct worker_policy {
  std::string queue, dead_letter_queue;
  capnp::StructSchema request, result;
  std::uint32_t retries_max = 0;
  std::chrono::milliseconds timeout{0}, first_delay{0}, delay_max{0}, heartbeat_timeout{0};
};

// The values are stored.
enum class worker_permit : std::uint8_t { none, awaited, held };

// The fields of `WorkerCall` in durable/workflow.capnp.
struct worker_call {
  std::string caller, request, idempotency_key;
  std::uint32_t attempts = 0;
  std::int64_t deadline = 0;
  bool waits_for_retry = false, is_cancelled = false, is_recalled = false;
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
    begin_attempt();
  }

  void on_cancel() {
    key_ = key_of_step(turn_.caller());
    if (!turn_.supports_sagas()) return load() ? erase() : void();
    // The call has ended, but a worker may still hold an attempt that has timed out.
    if (!load()) call_ = {turn_.caller().text(), {}, {}, 0, 0, /*waits_for_retry=*/true};
    if (std::exchange(call_.is_cancelled, true)) return;
    if (call_.permit == worker_permit::awaited) leave_limit();
    recall();
    const auto times = requests::options::of(turn_.message().properties());
    if (times.cancelled_at == 0) return erase();
    call_.deadline = announce_time_limit(turn_, times);
    on_reply_to_cancelled(requests::due_type, /*is_current=*/false);
  }

  void on_reply() {
    const bool is_open = load_own(turn_.correlation_id().value_or(""));
    const auto& reply = turn_.message();
    const auto type = is_dropped_request(reply)
                          ? dropped_type
                          : text_property(reply.properties(), property::type).value_or("");
    const bool is_current = turn_.correlation_id() == correlation();
    if (type == requests::heartbeat_type)
      return on_heartbeat(is_open && is_current && !call_.waits_for_retry && !call_.is_cancelled);
    if (const auto offer = permits::offer_in(reply)) return on_offer(*offer);
    if (!is_open) return;
    if (call_.is_cancelled) return on_reply_to_cancelled(type, is_current);
    if (type == recalled_requests::removed_type || type == recalled_requests::absent_type)
      return on_recalled(type);
    if (type == requests::due_type) return is_current ? on_due() : void();
    if (type == error_reply_type) {
      note_failure(error_in(reply));
      return give_up(error_in(reply), /*is_refusal=*/call_.attempts == 0 ||
                                          (timeout().count() == 0 && heartbeat_timeout() == 0));
    }
    std::string why = "a worker rejected the request, or it expired in the queue";
    try {
      // A late result of an earlier attempt is as good as any.
      if (type != dropped_type) return succeed(flat_body(policy_.result, reply.body(), body_format::json));
    } catch (const unreadable_message& e) {
      why = std::string{"a worker sent an unreadable reply: "} + e.what();
    }
    if (is_current && !call_.waits_for_retry) retry(why);
  }

  // --- after a loss of data ---

  // A queue answers no probe. The attempt is therefore recalled, and published again once no worker has it.
  void check(const std::string& key, bool is_torn) {
    key_ = key;
    if (!load() || call_.is_cancelled) return;
    if (call_.permit == worker_permit::awaited && is_torn)
      wait_checks::probe(turn_, {permits::actor_of_limit(options_.limit_or(policy_.queue)), ticket()});
    if (call_.waits_for_retry || call_.timeout_at != 0 || call_.heartbeat_due != 0) return;
    call_.may_be_lost = true;
    recall();
    store();
  }

  // A limit asks for its permit, and a run for its call.
  bool has(const open_wait& wait) {
    if (load_own(wait.correlation)) return call_.permit != worker_permit::none;
    key_ = key_of_step({wait.peer, wait.correlation});
    return load();
  }

  void on_wait_lost(const open_wait& wait) {
    if (!load_own(wait.correlation) || call_.permit != worker_permit::awaited) return;
    permits::wait(turn_, options_.limit_or(policy_.queue), options_.limit_key, ticket(),
                  permits::tenure::lasting);
  }

private:
  static constexpr std::size_t key_size_max = 32;

  void on_recalled(std::string_view type) {
    const bool is_gone = std::exchange(call_.may_be_lost, false) || type == recalled_requests::removed_type;
    is_gone && !call_.waits_for_retry ? publish() : store();
  }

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
  // The queue dead-letters its requests to the actor 0. In a service, that actor has calls of its own.
  [[nodiscard]] bool is_dropped_request(const envelope& message) const {
    if (!has_headers(message.properties())) return false;
    const auto headers = decode_table(headers_of(message.properties()));
    const auto* const queue = headers ? headers->find("x-last-death-queue") : nullptr;
    return queue != nullptr && as_string(*queue) == policy_.queue;
  }
  [[nodiscard]] std::string correlation() const {
    return requests::correlation_for(turn_.self(), requests::step_prefix,
                                     key_ + '.' + std::to_string(call_.attempts));
  }
  [[nodiscard]] typed_message request() const {
    return {struct_name(policy_.request), std::as_bytes(std::span{call_.request}), body_format::json};
  }

  [[nodiscard]] node_context& node() const { return turn_.context().node; }
  // Returns the time by the clock for durations.
  [[nodiscard]] std::int64_t now() const { return turn_.context().when.now; }
  [[nodiscard]] std::chrono::milliseconds timeout() const {
    return options_.timeout != 0 ? std::chrono::milliseconds{options_.timeout} : policy_.timeout;
  }
  [[nodiscard]] std::int64_t heartbeat_timeout() const {
    return options_.heartbeat_timeout != 0 ? options_.heartbeat_timeout : policy_.heartbeat_timeout.count();
  }

  void take_options() {
    const auto properties = turn_.message().properties();
    options_ = call_options::of(properties);
    if (options_ == call_options{}) return;
    if (const auto why = options_.problem(); !why.empty()) throw permanent_failure{why};
    if (!node().members_support_controls())
      throw permanent_failure{node_context::needs_upgrade("a call with options").text};
    call_.properties.assign(properties.begin(), properties.end());
  }

  // --- permits ---

  [[nodiscard]] std::string ticket() const {
    return requests::correlation_for(turn_.self(), requests::step_prefix, key_ + ".permit");
  }

  void begin_attempt() {
    const auto& limit = options_.limit_or(policy_.queue);
    if (!permits::is_limited(node(), limit)) return publish();
    permits::wait(turn_, limit, options_.limit_key, ticket(), permits::tenure::lasting);
    call_.permit = worker_permit::awaited;
    call_.waits_for_retry = true;
    store();
  }

  void on_offer(const permits::offer& offer) {
    // After a loss of data, the limit may have a call that this actor does not know.
    if (call_.permit == worker_permit::none && offer.number != 0 && permits::is_limited(node(), offer.limit))
      permits::leave(turn_, offer.limit, ticket());
    if (call_.permit != worker_permit::awaited) return;
    call_.permit = offer.number == 0 ? worker_permit::none : worker_permit::held;
    offer.number == 0 ? begin_attempt() : publish();
  }

  void leave_limit() {
    if (std::exchange(call_.permit, worker_permit::none) != worker_permit::none)
      permits::leave(turn_, options_.limit_or(policy_.queue), ticket());
  }

  // --- heartbeats and timeouts ---

  void on_heartbeat(bool is_wanted) {
    const auto body = turn_.message().body();
    const std::string_view progress{reinterpret_cast<const char*>(body.data()), body.size()};
    auto why = progress.empty() ? std::string{} : problem_of_progress(progress);
    if (!node().members_support_controls()) why = node_context::needs_upgrade("a heartbeat").text;
    if (is_wanted) why.empty() ? store_heartbeat(progress) : retry(why);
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
    if (heartbeat_timeout() != 0 && std::exchange(call_.heartbeat_due, now() + heartbeat_timeout()) == 0)
      await_heartbeat();
    if (const auto caller = reply_address::parse(call_.caller))
      call_heartbeat{turn_.now(), call_.attempts + 1, call_.progress}.send_to(*caller, turn_);
    store();
    count_heartbeat(node(), policy_.queue);
  }

  // One reminder serves both timeouts. Further heartbeats do not move it.
  void await_heartbeat() {
    const auto due =
        call_.timeout_at == 0 ? call_.heartbeat_due : std::min(call_.timeout_at, call_.heartbeat_due);
    turn_.remind_step(key_, std::chrono::milliseconds{due - now()}, correlation());
  }

  void on_due() {
    if (call_.waits_for_retry) return begin_attempt();
    if (call_.heartbeat_due == 0 || (call_.timeout_at != 0 && call_.timeout_at <= now()))
      return retry("no worker replied within " + std::to_string(timeout().count()) + " ms");
    if (now() < call_.heartbeat_due) return await_heartbeat();
    retry(report_missed_heartbeat(node(), policy_.queue, heartbeat_timeout()));
  }

  // --- attempts ---

  void on_reply_to_cancelled(std::string_view type, bool is_current) {
    if (type == requests::due_type) {
      if (turn_.now() >= call_.deadline) return erase();
      turn_.remind_step(key_, std::chrono::milliseconds{call_.deadline - turn_.now()}, correlation());
    } else if (type == recalled_requests::removed_type || type == recalled_requests::absent_type) {
      call_.is_recalled = true;
      call_.waits_for_retry = call_.waits_for_retry || type == recalled_requests::removed_type;
    } else {
      try {
        if (type != dropped_type && type != error_reply_type)
          return succeed(flat_body(policy_.result, turn_.message().body(), body_format::json));
      } catch (const unreadable_message& e) {
        note_failure(e.what());
      }
      call_.waits_for_retry = call_.waits_for_retry || is_current;
    }
    if (!call_.is_recalled || !call_.waits_for_retry) return store();
    if (const auto caller = reply_address::parse(call_.caller))
      turn_.reply_status(*caller, requests::withdrawn_type, raw_turn::reply_way::deferred);
    erase();
  }

  void publish() {
    auto time_left = timeout();
    if (call_.deadline != 0) {
      const std::chrono::milliseconds until_deadline{call_.deadline - turn_.now()};
      if (until_deadline.count() <= 0) return erase();
      time_left = time_left.count() == 0 ? until_deadline : std::min(time_left, until_deadline);
    }
    const auto id = correlation();
    field_table headers{{"x-attempts", field_value::of_long(call_.attempts)}};
    if (heartbeat_timeout() != 0)
      headers.set("x-heartbeat-timeout", field_value::of_long(heartbeat_timeout()));
    // The mailbox accepts no expiration of more than ten years.
    turn_.post_raw(
        policy_.queue, request(),
        {.correlation = id,
         .with_reply_to = true,
         .headers = &headers,
         .message_id = call_.idempotency_key.size() <= envelope::name_size_max ? call_.idempotency_key : key_,
         .expiration = std::min<std::chrono::milliseconds>(time_left, std::chrono::days{3650})});
    if (timeout().count() != 0) turn_.remind_step(key_, timeout(), id);
    call_.timeout_at = timeout().count() != 0 ? now() + timeout().count() : 0;
    call_.heartbeat_due = 0;
    call_.waits_for_retry = false;
    store();
  }

  void note_failure(const std::string& why) const {
    if (const auto caller = reply_address::parse(call_.caller))
      turn_.note_failed_attempt(caller->correlation, call_.attempts + 1, why);
  }

  void retry(const std::string& why) {
    note_failure(why);
    if (call_.attempts >= (options_.attempts != 0 ? options_.attempts - 1 : policy_.retries_max))
      return give_up(why);
    leave_limit();
    const std::chrono::milliseconds delay{
        options_.retry_delay(call_.attempts, policy_.first_delay.count(), policy_.delay_max.count())};
    ++call_.attempts;
    call_.waits_for_retry = true;
    turn_.remind_step(key_, delay, correlation());
    store();
  }

  void succeed(const std::vector<std::byte>& result) {
    if (const auto caller = reply_address::parse(call_.caller))
      reply_in_format(turn_, *caller, policy_.result, result, raw_turn::reply_way::deferred);
    // The result may be that of an earlier attempt. The next one must not start after the call was compensated.
    if (!call_.is_cancelled && turn_.correlation_id() != correlation() && turn_.supports_sagas()) recall();
    erase();
  }

  void recall() {
    const auto* const queue = turn_.context().where.find_queue(policy_.queue);
    if (queue == nullptr || !(*queue)->port) return;
    basic_properties properties;
    properties.delivery_mode = std::uint8_t{2};
    properties.priority = requests::urgent_priority;
    properties.type = std::string{recalled_requests::recall_type};
    properties.correlation_id = correlation();
    properties.reply_to = std::string{turn_.self()};
    std::string encoded;
    encode_properties(properties, encoded);
    const auto port = port_of(**queue).shared_from_this();
    turn_.send_to({&port, 1}, make_envelope(recalled_requests::recall_exchange, policy_.queue,
                                            std::as_bytes(std::span{encoded}), /*persistent=*/true, {}));
  }

  void give_up(const std::string& why, bool is_refusal = false) {
    const auto caller = reply_address::parse(call_.caller);
    constexpr auto way = raw_turn::reply_way::deferred;
    if (caller) is_refusal ? turn_.reply_refusal(*caller, why, way) : turn_.reply_error(*caller, why, way);
    field_table headers{{"x-last-death-text", field_value::of_string(why)}};
    const bool is_for_run = caller && is_step_of(*caller) && turn_.supports_sagas();
    if (is_for_run) headers.set(handled_header, field_value::of_string(caller->to));
    if (!is_for_run || !turn_.context().kind.drops_handled_failures)
      turn_.post_raw(policy_.dead_letter_queue, request(), {.headers = &headers}, /*must_exist=*/false);
    erase();
  }

  bool load() {
    const auto found = turn_.map_get(calls_map, key_);
    if (!found) return false;
    auto reader = record_reader(*found);
    const auto in = reader.getRoot<stored_workflow::WorkerCall>();
    call_ = {text_string(in.getCaller()),
             text_string(in.getRequest()),
             text_string(in.getIdempotencyKey()),
             in.getAttempts(),
             in.getDeadline(),
             in.getWaitsForRetry(),
             in.getIsCancelled(),
             in.getIsRecalled(),
             byte_vector(in.getProperties()),
             text_string(in.getProgress()),
             in.getTimeoutAt(),
             in.getHeartbeatDue(),
             static_cast<worker_permit>(in.getPermit()),
             in.getMayBeLost()};
    if (!call_.properties.empty()) options_ = call_options::of(call_.properties);
    return true;
  }

  void store() {
    const auto flat = flat_record<stored_workflow::WorkerCall>(call_.request.size(), [this](auto out) {
      out.setCaller(call_.caller);
      out.setRequest(call_.request);
      out.setIdempotencyKey(call_.idempotency_key);
      out.setAttempts(call_.attempts);
      out.setDeadline(call_.deadline);
      out.setWaitsForRetry(call_.waits_for_retry);
      out.setIsCancelled(call_.is_cancelled);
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
  call_options options_;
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

private:
  std::shared_ptr<const worker_policy> policy_;
};

}  // namespace

actor_kind::handler serve_by_workers(actor_kind& kind, capnp::StructSchema request,
                                     capnp::StructSchema result) {
  using bytes = std::span<const std::byte>;
  const auto policy = std::make_shared<const worker_policy>(worker_policy{
      kind.name, kind.dead_letter_queue(), request, result, kind.rules.delivery_limit.value_or(0),
      kind.activity.timeout, kind.supervision.back_off.minimum, kind.supervision.back_off.maximum,
      kind.activity.heartbeat_timeout});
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

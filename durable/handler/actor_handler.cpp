#include "durable/handler/actor_handler.hpp"

#include "base/exception_text.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/salvaged_state.hpp"
#include "durable/handler/actor_orders.hpp"
#include "durable/handler/trace_erasure.hpp"
#include "durable/kinds/crash_log.hpp"
#include "durable/kinds/kind_table.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/turns/run_indexing.hpp"
#include "mailbox/message/with_header.hpp"
#include "mailbox/queue/dead_letter.hpp"

#include <algorithm>

namespace posthorn {

namespace {

// Returns true if a rejection goes to the caller instead of the dead letters.
bool tells_rejection(const handling::actor_instance& actor, const handling::request& asked) {
  if (!actor.kind->reads_only_json() || actor.is_answer(asked)) return false;
  // An actor names itself as `reply_to` in each message, and waits only if it asks for a reply.
  return asked.replies_always || (!asked.reply_to.empty() && !actor.node.durable->knows(asked.reply_to));
}

handling::answer tell_rejection(handling::actor_instance& actor, handling::request& asked,
                                const std::string& why) {
  return actor.only_send(
      asked, [&why](raw_turn& turn) { turn.reply_refusal(turn.caller(), why, raw_turn::reply_way::now); });
}

}  // namespace

actor_handler::actor_handler(actor_parts parts) : actor_{std::move(parts)} {
  if (actor_.kind->make_remote == nullptr) return;
  actor_.remote = actor_.kind->make_remote(context_for_workers());
  actor_.worker = actor_.remote->as_actor();
}

result<void> actor_handler::begin() {
  const auto& kind = *actor_.kind;
  const auto& state = actor_.state;
  auto& stored = actor_.stored;
  if (state.schema_version > kind.schema_version && state.life == actor_life::living && !actor_.remote) {
    kinds_of(actor_.node).report_newer_state(actor_.port.group, kind.name, state.schema_version);
    return refused("the state of actor '" + actor_.name + "' was written by version " +
                   std::to_string(state.schema_version) + " of its schema; this program knows " +
                   std::to_string(kind.schema_version) + ": start a newer program");
  }
  if (stored.is_recovered()) return {};
  if (auto migrated = stored.migrate(actor_.name); !migrated) return migrated;
  const bool is_new = actor_.port.is_new.exchange(false);
  if (is_new) actor_.entries.mark_empty();
  actor_.is_ended_run = kind.is_workflow && has_run_ended(state.state);
  if (auto replayed = stored.replay(actor_.node, actor_.name, is_new); !replayed) return replayed;
  if (actor_.worker != nullptr && stored.last_event() != state.last_event)
    actor_.worker->expect_events(stored.last_event());
  return {};
}

void actor_handler::interrupt() {
  waiting_.clear();
  if (actor_.remote) actor_.remote->interrupt();
}

// --- admit ---

message_handler::answer actor_handler::take(const delivery& message, outgoing& sent, const occasion& when) {
  actor_.entries.discard_turn();
  if (actor_.remote) [[unlikely]]
    return take_remote(message, sent, when);
  const auto order = order_text::in(*message.message);
  actor_.was_asked = actor_.was_asked || !order;
  request asked{message, sent, when};
  auto out =
      order ? handling::take_order(actor_, *order, asked, actor_.kind->waits.get()) : take_request(asked);
  if (actor_.functions.calls) [[unlikely]]
    actor_.functions.calls->on_taken(out);
  return out;
}

message_handler::answer actor_handler::take_request(request& asked) {
  auto admitted = admit(asked);
  return serve(asked, admitted);
}

message_handler::answer actor_handler::take_remote(const delivery& message, outgoing& sent,
                                                   const occasion& when) {
  if (const auto order = order_text::in(*message.message)) {
    using verb = order_text::verb;
    revoke_admission();
    auto out = handling::take_order(actor_, *order, {message, sent, when}, actor_.kind->waits.get());
    const bool keeps_task = order->what == verb::refresh || order->what == verb::check_queue_waits ||
                            order->what == verb::check_all_waits || order->what == verb::letters_erased ||
                            (order->what >= verb::put && order->what <= verb::find_family);
    if (!keeps_task) actor_.remote->on_taken(message, out);
    return out;
  }
  if (is_kind_removed_) return handling::without_effect(verdict::pending);
  actor_.was_asked = true;
  if (waiting_.empty() || waiting_.front().message != message.message || waiting_.front().at != message.at) {
    waiting_.clear();
    waiting_.push_back({message.message, message.at});
  }
  auto& first = waiting_.front();
  request asked{std::move(first.parsed), message, sent, when};
  if (!first.admitted || first.admitted_in != actor_.state.turn) first.admitted = admit(asked);
  first.admitted_in = actor_.state.turn;
  auto out = serve(asked, *first.admitted);
  if (out.what == verdict::pending) {
    expects(first.admitted->what == admission::need::turn, "only a turn waits for a worker");
    first.parsed = std::move(static_cast<requests::call&>(asked));
  } else {
    waiting_.pop_front();
  }
  actor_.remote->on_taken(message, out);
  return out;
}

handling::admission actor_handler::admit(const request& asked) {
  if (!asked.key.empty()) actor_.records.erase_expired(asked, asked.when.now);
  return handling::admit(actor_, asked);
}

void actor_handler::revoke_admission() noexcept {
  if (!waiting_.empty()) waiting_.front().admitted.reset();
}

// Provides what the message needs, and records it if it is done.
message_handler::answer actor_handler::serve(request& asked, admission& admitted) {
  asked.record_key = admitted.key_of(asked);
  auto out = provide(asked, admitted);
  if (out.what != verdict::done || !out.changed) return out;
  if (admitted.records_reply) actor_.records.record_turn(asked, admitted.known, !prepares());
  if (admitted.number) actor_.records.record_number(asked, *admitted.number);
  return out;
}

message_handler::answer actor_handler::provide(request& asked, admission& admitted) {
  using need = admission::need;
  switch (admitted.what) {
    case need::turn: return compute(asked, admitted.handle);
    case need::nothing: break;
    case need::duplicate: actor_.node.counters.deduplicated->inc(); break;
    case need::late_reply:
      actor_.figures.on_reply_dropped();
      // The reply may be the only sign that the request has had its effect. A forgotten actor leaves no dead letters.
      if (is_late_reply(*asked.message.message))
        return handling::rejected("the reply came after its ask had ended");
      break;
    case need::unwanted_reply: actor_.figures.on_reply_dropped(); [[fallthrough]];
    case need::outdated_reminder: return actor_.end_if_unborn(asked);
    case need::recorded_reply: return repeat_reply(asked, std::move(admitted.known.value()));
    case need::poll_status:
      // The request itself may be waiting for its retry.
      return actor_.only_send(asked, [&asked](raw_turn& turn) {
        turn.reply_status(turn.caller(),
                          asked.when.others_wait ? requests::pending_type : requests::unknown_type,
                          raw_turn::reply_way::now);
      });
    case need::deferred_reply: return take_deferred_reply(asked, admitted.deferred_key);
    case need::other_run:
      return actor_.only_send(asked,
                              [](raw_turn& turn) { turn.reply_error("the run was forgotten or replaced"); });
    case need::refusal: return {admitted.how, std::move(admitted.why)};
  }
  return handling::without_effect();
}

message_handler::answer actor_handler::repeat_reply(request& asked, recorded_reply record) {
  const bool is_poll = asked.type == requests::poll_type;
  if (!is_poll) actor_.figures.on_request_repeated();
  bool waits = false;
  auto out = actor_.only_send(asked, [&](raw_turn& turn) {
    constexpr auto now = raw_turn::reply_way::now;
    auto caller = turn.caller();
    if (!is_poll && record.conflicts_with(turn.message()))
      return turn.reply_status(caller, requests::conflict_type, now);
    if (!record.type.empty()) return turn.reply_raw(caller, handling::message_in(record), now);
    if (is_poll) return turn.reply_status(caller, requests::pending_type, now);
    waits = !caller.to.empty();
    if (waits) record.add_waiting(std::move(caller));
  });
  if (waits && out.what == verdict::done)
    actor_.records.record_reply(asked, asked.record_key, std::move(record));
  return out;
}

message_handler::answer actor_handler::take_deferred_reply(request& asked, std::string_view key) {
  auto record = actor_.records.replies().find(key).value_or(recorded_reply{});
  if (!record.type.empty()) return handling::without_effect();
  const auto waiting = record.waiting;
  record.set_reply(*asked.message.message);
  auto out = actor_.only_send(asked, [&](raw_turn& turn) {
    for (const auto& caller : waiting)
      turn.reply_raw(caller, handling::message_in(record), raw_turn::reply_way::deferred);
  });
  if (out.what == verdict::done) actor_.records.record_deferred(asked, key, std::move(record));
  return out;
}

// --- compute ---

message_handler::answer actor_handler::compute(request& asked, const actor_kind::handler* handle) {
  if (actor_.remote) [[unlikely]] {
    if (actor_.worker != nullptr) return compute_in_worker(asked);
    const auto trace = actor_.trace_of_steps(actor_.trace_of(asked.message));
    if (const auto waits =
            actor_.remote->prepare_turn(asked, asked.message, asked.when, trace ? &*trace : nullptr);
        waits != turn_wait::none)
      return handling::waiting_for(waits);
    return actor_.run_turn(
        asked, [this](raw_turn& turn, std::span<const std::byte>, body_format) { actor_.remote->run(turn); });
  }
  if (asked.handle != nullptr) return actor_.run_turn(asked, *asked.handle);
  if (asked.begin_by == 0 || actor_.kind->is_workflow) return actor_.run_turn(asked, *handle);
  deadlines_.prune(asked.when.box);
  if (is_deadline_over(deadlines_.of(asked.message, call_deadlines::given_in(asked)), actor_.node.clock))
    return drop(asked);
  auto out = actor_.run_turn(asked, *handle);
  out.what == verdict::stashed ? deadlines_.on_begun(asked.message.at)
                               : deadlines_.on_ended(asked.message.at);
  return out;
}

message_handler::answer actor_handler::drop(request& asked) {
  asked.is_dropped = true;
  auto out = actor_.only_send(asked, [](raw_turn& turn) {
    turn.reply_status(turn.caller(), requests::dropped_type, raw_turn::reply_way::now);
  });
  if (out.what == verdict::done) actor_.figures.on_call_dropped();
  return out;
}

message_handler::answer actor_handler::compute_in_worker(request& asked) {
  using state = remote_actor::readiness::state;
  const auto& message = asked.message;
  const auto result = actor_.worker->compute(message, asked.when, [this, &asked] {
    // The new task predicts its other messages again.
    waiting_.erase(std::next(waiting_.begin()), waiting_.end());
    return describe(asked);
  });
  if (result.is == state::ready) {
    auto applied = apply_result(asked);
    if (!asked.has_invalid_value || !tells_rejection(actor_, asked)) [[likely]]
      return applied;
    // The worker's further results build on this turn.
    actor_.remote->interrupt();
    actor_.entries.discard_turn();
    cancel_reservations(asked.sent);
    asked.sent = {};
    return tell_rejection(actor_, asked, applied.why);
  }
  if (result.is == state::needs_commit) actor_.stored.on_key_given();
  if (result.is == state::pending || result.is == state::needs_commit)
    return {.what = verdict::pending, .why = {}, .changed = result.is == state::needs_commit};
  if (result.is == state::dropped) return drop(asked);
  if (result.is == state::rejected && tells_rejection(actor_, asked))
    return tell_rejection(actor_, asked, result.why);
  if (result.is == state::poison && message.at != sequence{}) note_poison(asked);
  auto out = actor_.run_turn(asked, [&result](raw_turn& turn, std::span<const std::byte>, body_format) {
    if (result.is == state::failed) throw turn_error{result.why};
    turn.reject(result.why);
  });
  out.retry_delay = result.retry_delay;
  return out;
}

turn_request actor_handler::describe(const request& asked) const {
  const auto trace = actor_.trace_of(asked.message);
  return {asked.message, later_caller_of(actor_.name, *asked.message.message, asked.record_key),
          actor_.is_answer(asked), trace ? trace->traceparent() : std::string{},
          call_deadlines::given_in(asked)};
}

std::optional<turn_request> actor_handler::predict(const delivery& message) {
  // Whether a timeout counts depends on the turns before it.
  if (order_text::in(*message.message) || is_ask_timeout(*message.message)) return std::nullopt;
  outgoing unused;
  const occasion when;
  request asked{message, unused, when};
  const auto admitted = handling::admit(actor_, asked);
  asked.record_key = admitted.key_of(asked);
  auto out = admitted.what == admission::need::turn ? std::optional{describe(asked)} : std::nullopt;
  waiting_.push_back({message.message, message.at, std::move(static_cast<requests::call&>(asked))});
  return out;
}

remote_context actor_handler::context_for_workers() {
  const auto predicts = [this](const delivery& message) { return predict(message); };
  // New code must get the same snapshot and events as after a restart.
  const auto returns = [this] {
    if (actor_.worker->lacks_events() || !actor_.stored.return_to_snapshot()) return false;
    actor_.worker->expect_events(actor_.stored.last_event());
    return true;
  };
  return {actor_.node,    actor_.port,         actor_.name,   actor_.kind, actor_.state,
          actor_.entries, actor_.epochs.get(), actor_.memory, predicts,    returns};
}

void actor_handler::note_poison(const request& asked) {
  auto& port = actor_.port;
  crash_record record;
  record.crashed_at = actor_.node.clock.date() * 1'000'000;
  record.fingerprint = fingerprint_of(port.described, *asked.message.message,
                                      actor_.crashes->find_key(actor_.node.store.keys()));
  record.receiver.assign(port.described);
  record.type.assign(name_of_type(asked.type));
  record.path.assign(actor_.state.path);
  if (port.rules()->makes_dead_letter_queue)
    record.dead_letter_queue.assign(actor_.kind->dead_letter_queue());
  actor_.crashes->note_lost_workers(record);
}

// --- apply ---

message_handler::answer actor_handler::apply_result(request& asked) {
  auto& state = actor_.state;
  auto& worker = *actor_.worker;
  const bool had_state = !state.state.empty();
  const auto format_before = std::pair{state.schema_version, state.type};
  const auto turns_before = state.turn;
  actor_.stored.keep_snapshot();
  if (auto* const loaded = worker.loaded_state()) actor_.stored.swap_contents(*loaded);
  auto out = actor_.run_turn(
      asked, [&worker](raw_turn& turn, std::span<const std::byte>, body_format) { worker.run(turn); });
  auto* const replaced = worker.loaded_state();
  if (state.turn == turns_before) {
    if (replaced != nullptr) actor_.stored.swap_contents(*replaced);
    return out;
  }
  if (replaced != nullptr) worker.expect_events(0);
  state.schema_version = worker.new_schema_version().value_or(state.schema_version);
  state.type = worker.new_state_type().value_or(state.type);
  if (had_state && format_before != std::pair{state.schema_version, state.type}) actor_.stored.mark_changed();
  return out;
}

void actor_handler::save(outgoing& to, sequence used) {
  auto* const saved =
      actor_.stored.save(to.writes, used, actor_.worker != nullptr && actor_.worker->lacks_events());
  if (saved == nullptr) return;
  actor_.callers.append_to(saved->questions);
  actor_.records.on_state_saved();
}

bool actor_handler::save_receipts(outgoing& to, sequence used) {
  if (!actor_.records.erase_noted(to)) return false;
  revoke_admission();
  save(to, used);
  return true;
}

bool actor_handler::store_outputs(outgoing& to, std::int64_t now) {
  if (actor_.kind->outputs.empty() || !actor_.kind->is_workflow) return false;
  std::vector<outputs::due_part> due;
  if (actor_.remote) actor_.remote->collect_outputs(due);
  if (actor_.functions.calls) actor_.functions.calls->collect_outputs(due);
  const auto where = due.empty() ? nullptr : actor_.routes();
  if (!where) return false;
  const delivery no_message;
  const occasion when{now};
  for (auto& one : due) {
    actor_.entries.discard_turn();
    outgoing sent;
    node_turn turn{actor_.parts_for(*where, no_message, sent, when)};
    try {
      if (!one.store(turn)) one.from->close();
      actor_.entries.commit_turn(sent.writes);
      to.append(std::move(sent));
    } catch (const std::exception& e) {
      one.from->close(exception_text(e));
    }
    unwritten_outputs_.push_back(std::move(one.from));
  }
  actor_.entries.discard_turn();
  return true;
}

void actor_handler::complete_batch(outgoing& to, sequence used) {
  actor_.records.complete_batch(to.writes);
  actor_.stored.complete_batch(to.writes, used);
}

void actor_handler::on_batch_taken() {
  actor_.entries.on_batch_taken();
  if (actor_.remote) actor_.remote->on_batch_taken();
  outputs_under_way_ = std::exchange(unwritten_outputs_, {});
}

void actor_handler::on_batch_written() {
  actor_.entries.on_batch_written();
  if (actor_.remote) actor_.remote->on_batch_written();
  for (const auto& one : std::exchange(outputs_under_way_, {})) one->on_stored();
}

// --- dead letters ---

envelope_ptr actor_handler::with_own_key(sequence at, const envelope_ptr& message) const {
  const auto& state = actor_.state;
  // The steps of a run have keys of their own.
  if (!actor_.epochs || at == sequence{} || actor_.kind->is_workflow)
    return without_foreign_turn_key(message, state.path);
  return with_turn_key(
      message, actor_.epochs->key_of(state.path, state.mailbox, {.at = at, .message = message}), state.path);
}

bool actor_handler::is_late_reply(const envelope& message) const {
  const auto& open = actor_.state.questions;
  return actor_.stored.exists() && handling::is_reply_to_ask(actor_, message) &&
         std::ranges::find(open, correlation_id_of(message.properties()).value_or("")) == open.end();
}

message_handler::letter_fate actor_handler::mark_letter(dead_letter& dead) const {
  handling::spare_new_letter(actor_, dead);
  dead.message = with_own_key(dead.at, dead.message);
  // The ask of a reply that was sent back has ended, too.
  if (dead.why == death_reason::rejected && !dead.message->dead_lettered() && is_late_reply(*dead.message)) {
    dead.message = with_header(dead.message, handled_header, field_value::of_string(actor_.name));
    return letter_fate::handled;
  }
  const auto properties = dead.message->properties();
  const auto run = reply_to_of(properties).value_or("");
  // An actor that cannot start tells no run.
  if (!requests::is_step(run, correlation_id_of(properties).value_or("")) || !actor_.stored.is_recovered())
    return letter_fate::unhandled;
  if (actor_.kind->drops_handled_failures) return letter_fate::dropped;
  dead.message = with_header(dead.message, handled_header, field_value::of_string(run));
  return letter_fate::handled;
}

message_handler::answer actor_handler::take_death(const dead_letter& dead, outgoing& sent,
                                                  const occasion& when) {
  revoke_admission();
  delivery message;
  message.message = dead.message;
  request asked{message, sent, when};
  const bool is_reply = handling::is_reply_to_ask(actor_, *dead.message);
  // The reply has come in time, so no timeout follows.
  const bool ends_ask = (dead.why == death_reason::rejected || dead.why == death_reason::delivery_limit) &&
                        is_reply && actor_.close_question(asked);
  const auto caller_waits = [&] {
    // An actor names itself as `reply_to` in each message, and waits only if it has asked.
    if (asked.reply_to.empty() || is_reply) return false;
    return asked.correlation.starts_with(requests::question_start) ||
           !actor_.node.durable->knows(asked.reply_to);
  };
  if (!asked.replies_always && !actor_.kind->activity.reports_failures &&
      (dead.why != death_reason::rejected || !caller_waits()))
    return ends_ask ? answer{} : handling::without_effect();
  actor_.entries.discard_turn();
  auto& records = actor_.records;
  const auto key = records.other_key_of(asked).value_or(asked.key);
  if (key.size() <= requests::key_size_max && !records.replies().find(key)) asked.record_key = key;
  const auto why =
      dead.text.empty() ? "the message was dead-lettered: " + std::string{to_string(dead.why)} : dead.text;
  auto out = actor_.only_send(asked, [&](raw_turn& turn) {
    if (dead.text == recorded_reply::conflict_reason)
      return turn.reply_status(turn.caller(), requests::conflict_type, raw_turn::reply_way::now);
    if (dead.why == death_reason::rejected) return reply_rejected(turn, why);
    const bool has_thrown = !dead.text.empty() && dead.text != recorded_replies::redacted_reason;
    turn.reply_error(turn.caller(), why, raw_turn::reply_way::now,
                     has_thrown ? requests::exception_mark::whole : requests::exception_mark::none);
  });
  if (out.what != verdict::done) {
    cancel_reservations(sent);
    actor_.node.log(
        node_context::severity::warning,
        actor_.port.described + " cannot tell a sender that its message was dead-lettered: " + out.why);
    return handling::without_effect();
  }
  if (!asked.record_key.empty()) {
    records.erase_received(asked);
    recorded_reply record{recorded_reply::hash_of(*dead.message)};
    record.set_reply(*asked.reply);
    records.record_reply(asked, key, std::move(record));
  }
  return out;
}

void actor_handler::reply_rejected(raw_turn& turn, const std::string& why) {
  turn.reply_refusal(turn.caller(), why, raw_turn::reply_way::now);
}

// --- the kind ---

bool actor_handler::update_kind() {
  auto& kind = actor_.kind;
  const auto version = kinds_of(actor_.node).kinds_version();
  if (std::exchange(kinds_version_, version) == version) return false;
  auto next = kinds_of(actor_.node).find_kind(kind->name);
  is_kind_removed_ = !next || next->make_remote != kind->make_remote ||
                     next->activity.make_remote != kind->activity.make_remote;
  if (is_kind_removed_) interrupt();
  if (is_kind_removed_ || next == kind) return false;
  kind = std::move(next);
  revoke_admission();
  actor_.is_indexed = false;
  if (actor_.remote) actor_.remote->on_new_release();
  return true;
}

bool actor_handler::is_outdated() const {
  const auto& kind = actor_.kind;
  const auto next = kind->served ? kinds_of(actor_.node).find_kind(kind->name) : nullptr;
  // The handlers of an activity with a queue run in the node, and contain its options.
  return next && next != kind && next->is_activity() == kind->is_activity() &&
         (!next->served || next->worker_queue);
}

bool actor_handler::is_removable(std::int64_t now) const {
  return actor_.stored.is_forgotten() && actor_.end.is_removable(now) && actor_.records.replies().empty() &&
         !handling::has_traces_to_erase(actor_);
}

std::size_t actor_handler::turns_at_once() const {
  const auto& kind = *actor_.kind;
  // The messages that wait for a worker's result do not count for the maximum length.
  if (const auto limit = kind.served ? kind.served->manifest.max_length : 0; limit != 0)
    return std::min<std::size_t>(static_cast<std::size_t>(limit), 256);
  // A caller that waits for a long turn must not wait for the next one, too.
  return kind.may_wait ? 1 : 256;
}

std::unique_ptr<message_handler> make_durable_actor(actor_parts parts) {
  return std::make_unique<actor_handler>(std::move(parts));
}

}  // namespace posthorn

// The part of a durable actor that takes its turns from the results of workers.
#include "broker/interfaces/actor_directory.hpp"
#include "broker/node_context.hpp"
#include "durable/handler/actor_handler.hpp"
#include "durable/kinds/crash_log.hpp"
#include "durable/kinds/kind_table.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>

namespace posthorn {

namespace {

void swap_contents(actor_state& a, actor_state& b) {
  a.state.swap(b.state);
  std::swap(a.schema_version, b.schema_version);
  std::swap(a.type, b.type);
}

}  // namespace

remote_context actor_handler::context_for_workers() {
  const auto predicts = [this](const delivery& message) { return predict(message); };
  const auto returns = [this] { return return_to_snapshot(); };
  return {node_, port_, name_, kind_, state_, entries_, epochs_.get(), memory_, predicts, returns};
}

// New code must get the same snapshot and events as after a restart.
bool actor_handler::return_to_snapshot() {
  if (!snapshot_ || state_.last_event == last_event_ || remote_->lacks_events()) return false;
  auto stored = *snapshot_;
  swap_contents(state_, stored);
  remote_->expect_events(last_event_);
  return true;
}

bool actor_handler::is_outdated() const {
  const auto next = kind_->served ? kinds_of(node_).find_kind(kind_->name) : nullptr;
  // The handlers of an activity with a queue run in the node, and contain its options.
  return next && next != kind_ && next->is_activity() == kind_->is_activity() &&
         (!next->served || next->worker_queue);
}

bool actor_handler::update_kind() {
  const auto version = kinds_of(node_).kinds_version();
  if (std::exchange(kinds_version_, version) == version) return false;
  auto next = kinds_of(node_).find_kind(kind_->name);
  is_kind_removed_ = !next || next->make_remote != kind_->make_remote ||
                     next->activity.make_remote != kind_->activity.make_remote;
  if (is_kind_removed_ && remote_) remote_->interrupt();
  if (is_kind_removed_ || next == kind_) return false;
  kind_ = std::move(next);
  is_indexed_ = false;
  if (remote_) remote_->on_new_release();
  return true;
}

message_handler::answer actor_handler::take_remote(const delivery& message, outgoing& sent,
                                                   const occasion& when) {
  const auto order = order_text::in(*message.message);
  using verb = order_text::verb;
  if (order && (order->what == verb::refresh || order->what == verb::check_queue_waits ||
                order->what == verb::check_all_waits || order->what == verb::letters_erased ||
                (order->what >= verb::put && order->what <= verb::find_family)))
    return take_order(*order, message, sent, when);
  if (!order && is_kind_removed_) return {.what = verdict::pending, .why = {}, .changed = false};
  was_asked_ = was_asked_ || !order;
  request asked{message, sent, when};
  auto out = order ? take_order(*order, message, sent, when) : take_numbered(asked);
  remote_->on_taken(message, out);
  return out;
}

message_handler::answer actor_handler::run_remote(request& asked) {
  using state = remote_turns::readiness::state;
  const auto& message = asked.message;
  const auto result = remote_->prepare(message, asked.when, [&] { return describe(asked); });
  if (result.is == state::pending || result.is == state::needs_commit) {
    has_given_key_ = has_given_key_ || result.is == state::needs_commit;
    return {.what = verdict::pending, .why = {}, .changed = result.is == state::needs_commit};
  }
  if (result.is == state::dead && result.why == requests::dropped_reason) return drop(asked);
  if (result.is == state::rejected && kind_->reads_only_json() && !is_answer(asked)) {
    // An actor names itself as `reply_to` in each message, and waits only if it asks for a reply.
    const auto caller = reply_to_of(message.message->properties()).value_or("");
    if (asked.options.replies_always || (!caller.empty() && !node_.durable->knows(caller))) {
      return only_send(asked, [&result](raw_turn& turn) {
        turn.reply_refusal(turn.caller(), result.why, raw_turn::reply_way::now);
      });
    }
  }
  if (result.is == state::ready) return play_result(asked);
  if (result.is == state::poison && message.at != sequence{}) note_poison(asked);
  auto out = run_turn(asked, [&result](raw_turn& turn, std::span<const std::byte>, body_format) {
    if (result.is == state::failed) throw turn_error{result.why};
    turn.reject(result.why);
  });
  out.retry_delay = result.retry_delay;
  return out;
}

message_handler::answer actor_handler::play_result(request& asked) {
  const bool had_state = !state_.state.empty();
  const auto format_before = std::pair{state_.schema_version, state_.type};
  const auto turns_before = state_.turn;
  if (kind_->journal.on() && !snapshot_) snapshot_ = std::make_unique<actor_state>(state_);
  if (auto* const loaded = remote_->loaded_state()) swap_contents(state_, *loaded);
  auto out = run_turn(
      asked, [this](raw_turn& turn, std::span<const std::byte>, body_format) { remote_->run(turn); });
  auto* const replaced = remote_->loaded_state();
  if (state_.turn == turns_before) {
    if (replaced != nullptr) swap_contents(state_, *replaced);
    return out;
  }
  if (replaced != nullptr) remote_->expect_events(0);
  state_.schema_version = remote_->new_schema_version().value_or(state_.schema_version);
  state_.type = remote_->new_state_type().value_or(state_.type);
  if (had_state && format_before != std::pair{state_.schema_version, state_.type}) to_be_written_ = true;
  return out;
}

void actor_handler::note_poison(const request& asked) {
  crash_record record;
  record.crashed_at = node_.clock.date() * 1'000'000;
  record.fingerprint =
      fingerprint_of(port_.described, *asked.message.message, crashes_->find_key(node_.store.keys()));
  record.receiver.assign(port_.described);
  record.type.assign(name_of_type(asked.type));
  record.path.assign(state_.path);
  if (port_.rules()->makes_dead_letter_queue) record.dead_letter_queue.assign(kind_->dead_letter_queue());
  crashes_->note_lost_workers(record);
}

std::optional<turn_request> actor_handler::predict(const delivery& message) {
  // Whether a timeout counts depends on the turns before it.
  if (order_text::in(*message.message) || is_ask_timeout(*message.message)) return std::nullopt;
  outgoing unused;
  const occasion when;
  request asked{message, unused, when};
  const bool is_handled = is_answer(asked)
                              ? is_awaited(asked)
                              : !asked.options.is_reply_only && kind_->find_handler(asked.type) != nullptr;
  if (!is_handled || is_outdated_reminder(asked) || is_repeated(asked)) return std::nullopt;
  return describe(asked);
}

turn_request actor_handler::describe(const request& asked) const {
  const auto trace = trace_of(asked.message);
  return {asked.message, later_caller_of(name_, *asked.message.message, asked.options.key), is_answer(asked),
          trace ? trace->traceparent() : std::string{}};
}

// An actor that asks itself gets the question with the same correlation id. C++ handlers take replies by their types.
bool actor_handler::is_answer(const request& asked) const {
  return asked.correlation.starts_with(requests::question_start) && kind_->reads_only_json() &&
         asked.correlation.starts_with(question_prefix(state_.mailbox)) &&
         reply_to_of(asked.message.message->properties()) != name_;
}

}  // namespace posthorn

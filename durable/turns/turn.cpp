#include "durable/turns/turn.hpp"

#include "base/cron_schedule.hpp"
#include "base/json_parse.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/encoding/message_tree.hpp"
#include "durable/state/actor_erasure.hpp"
#include "durable/timers/forget_timer.hpp"
#include "durable/turns/recorded_replies.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>
#include <cctype>
#include <utility>

namespace posthorn {

namespace {

void check_name(std::string_view name, const char* what) {
  if (name.empty()) {
    throw invalid_value{std::string{what} +
                        " needs a name, which is used to reset and cancel it: it must not be empty"};
  }
  if (name == forget_timer::name || name == recorded_replies::timer_name || name == actor_erasure::timer_name)
    throw invalid_value{"the name '" + std::string{name} + "' is reserved: choose another"};
  if (name.size() > timer_name_size_max) {
    throw invalid_value{std::string{what} + " has a name of " + std::to_string(name.size()) +
                        " bytes: use at most " + std::to_string(timer_name_size_max)};
  }
}

// As HTTP writes it: in any case, and with parameters behind a semicolon.
bool is_json(std::string_view content_type) {
  constexpr std::string_view wanted = "application/json";
  content_type = content_type.substr(0, content_type.find(';'));
  const auto last = content_type.find_last_not_of(" \t");
  content_type = content_type.substr(0, last == std::string_view::npos ? 0 : last + 1);
  return std::equal(content_type.begin(), content_type.end(), wanted.begin(), wanted.end(),
                    [](unsigned char a, unsigned char b) { return std::tolower(a) == b; });
}

// Whoever gets it must be able to read it.
void check_body(const typed_message& m, const std::string& what) {
  const auto checked = m.format == body_format::json
                           ? check_json_depth({reinterpret_cast<const char*>(m.body.data()), m.body.size()})
                           : check_tree(m.body);
  if (!checked)
    throw invalid_value{what + " of type '" + readable_type(m.type) + "' " + checked.error().text};
}

}  // namespace

void check_send_delay(std::chrono::milliseconds delay) {
  if (delay.count() < 0 || delay > requests::delay_max)
    throw invalid_value{"a message cannot be delayed for " + std::to_string(delay.count()) +
                        " ms: the delay must be from 0 to ten years"};
}

void raw_turn::check_delay(std::chrono::milliseconds delay, std::string_view name, const char* what) {
  if (delay.count() < 0) {
    throw invalid_value{std::string{what} + " '" + std::string{name} +
                        "' is in the past: use 0 to fire immediately"};
  }
  if (delay > delay_max) {
    throw invalid_value{std::string{what} + " '" + std::string{name} +
                        "' is more than 100 years in the future: do not set it"};
  }
}

void raw_turn::check_message(std::string_view exchange, std::string_view key, const typed_message& m) {
  if (exchange.size() > envelope::name_size_max || key.size() > envelope::name_size_max) {
    throw invalid_value{"the name of an exchange or actor exceeds 255 bytes"};
  }
  if (m.body.size() > envelope::body_size_max) {
    throw invalid_value{"a message of " + std::to_string(m.body.size()) +
                        " bytes exceeds the maximum message size of " +
                        std::to_string(envelope::body_size_max)};
  }
  check_body(m, "a message");
}

void raw_turn::check_handled(const typed_message& m, const std::string& what) const {
  if (facts_.kind.find_handler(m.type) != nullptr) return;
  throw turn_error{
      what + " would send a message of type '" + readable_type(m.type) + "', which the kind '" +
      facts_.kind.name + "' does not handle: " +
      (facts_.kind.reads_only_json() ? "add a handler of that name" : "add it with on<Message>(…)")};
}

result<void> raw_turn::check_stored(std::span<const std::byte> value) const {
  if (facts_.kind.state_format == body_format::capnp) return check_tree(value);
  if (is_valid_json({reinterpret_cast<const char*>(value.data()), value.size()}, json_nesting_max)) return {};
  return refused("must be JSON of at most " + std::to_string(json_nesting_max) +
                 " levels, with well-formed Unicode");
}

void raw_turn::throw_outside_of_node() {
  throw turn_error{"this function of a turn is not available in a worker"};
}

void raw_turn::remind_step(std::string_view, std::chrono::milliseconds, std::string_view) {
  throw_outside_of_node();
}
void raw_turn::remind_step_at(std::string_view, std::int64_t, std::string_view) { throw_outside_of_node(); }
void raw_turn::post_step(std::string_view) { throw_outside_of_node(); }
void raw_turn::publish_change_raw(const typed_message&, const field_table&) { throw_outside_of_node(); }

std::string idempotency_key_of(const std::string& path, mailbox_id mailbox, sequence at) {
  return path + "#" + std::to_string(mailbox.value) + "." + std::to_string(at.value);
}

std::optional<std::string_view> raw_turn::reply_to() const { return reply_to_of(message().properties()); }
std::optional<std::string_view> raw_turn::correlation_id() const {
  return correlation_id_of(message().properties());
}

std::string raw_turn::traceparent() const {
  if (context_ != nullptr) return context_->trace != nullptr ? context_->trace->traceparent() : "";
  const auto trace = trace_context::of(message().properties());
  return trace ? trace->traceparent() : "";
}

std::optional<calling_user> raw_turn::user() const {
  mark_user_read();
  return calling_user::parse(user_of(message()));
}

void raw_turn::write_raw(std::string_view output, std::string_view json) {
  const auto& kind = facts_.kind;
  if (const auto why = problem_of_write(kind.name, kind.outputs, output, json); !why.empty()) {
    if (kind.outputs.contains(output)) throw invalid_value{why};
    throw turn_error{why};
  }
  append_output(output, json);
}

body_format raw_turn::format() const { return body_format_of(message()); }

body_format body_format_of(const envelope& message) {
  const auto content = text_property(message.properties(), property::content_type);
  return is_json(content.value_or("")) ? body_format::json : body_format::capnp;
}

void raw_turn::send_raw(std::string_view to, const typed_message& m, std::string_view correlation) {
  post_raw(to, m, {correlation, true});
}

void raw_turn::post_status(std::string_view to, std::string_view type, const extras& with) {
  constexpr std::string_view body = "{}";
  post_raw(to, {std::string{type}, std::as_bytes(std::span{body}), body_format::json}, with,
           /*must_exist=*/false);
}

void raw_turn::remind_raw(std::string_view reminder, std::chrono::milliseconds after, const typed_message& m,
                          std::chrono::milliseconds period) {
  check_name(reminder, "a reminder");
  check_delay(after, reminder, "the reminder");
  check_handled(m, "the reminder '" + std::string{reminder} + "'");
  check_delay(period, reminder, "the period of the reminder");
  set_reminder(reminder, {.after = after, .period = period}, m);
}

void raw_turn::remind_at_raw(std::string_view reminder, std::int64_t date, const typed_message& m,
                             std::chrono::milliseconds period) {
  check_name(reminder, "a reminder");
  date = std::max<std::int64_t>(date, 0);
  check_delay(std::chrono::milliseconds{std::max<std::int64_t>(0, date - now())}, reminder, "the reminder");
  check_handled(m, "the reminder '" + std::string{reminder} + "'");
  check_delay(period, reminder, "the period of the reminder");
  set_reminder(reminder, {.date = date, .period = period}, m);
}

void raw_turn::schedule_raw(std::string_view reminder, std::string_view when, const typed_message& m) {
  check_name(reminder, "a schedule");
  const auto schedule = cron_schedule::parse(when);
  if (!schedule) throw invalid_value{schedule.error().text};
  const auto first = schedule->next(now());
  if (!first)
    throw invalid_value{"the schedule '" + std::string{when} + "' specifies a date that never occurs"};
  check_handled(m, "the schedule '" + std::string{reminder} + "'");
  set_reminder(reminder, {.date = first, .schedule = when}, m);
}

void raw_turn::cancel_reminder(std::string_view reminder) {
  check_name(reminder, "a reminder");
  erase_reminder(reminder);
}

std::string raw_turn::ask_raw(std::string_view to, const typed_message& question,
                              std::chrono::milliseconds within, const typed_message& late) {
  auto id = ask_prefix() + std::to_string(asked_.size());
  ask_as(id, to, question, within, &late);
  return id;
}

void raw_turn::ask_as(const std::string& id, std::string_view to, const typed_message& question,
                      std::chrono::milliseconds within, const typed_message* late) {
  check_delay(within, id, "the deadline of the request");
  if (late != nullptr) check_handled(*late, "a question without an answer");
  send_question(id, to, question, within, late);
  asked_.push_back(id);
}

std::string question_prefix(mailbox_id asker) {
  return std::string{requests::question_start} + std::to_string(asker.value) + "-";
}

void raw_turn::after_raw(std::string_view timer, std::chrono::milliseconds delay, const typed_message& m) {
  check_name(timer, "a timer");
  check_delay(delay, timer, "the timer");
  check_handled(m, "the timer '" + std::string{timer} + "'");
  set_timer(timer, delay, /*repeats=*/false, m);
}

void raw_turn::every_raw(std::string_view timer, std::chrono::milliseconds period, const typed_message& m) {
  check_name(timer, "a timer");
  check_delay(period, timer, "the period of the timer");
  if (period.count() == 0) {
    throw invalid_value{"the timer '" + std::string{timer} +
                        "' has a period of 0 ms: use at least 1 ms, or turn.after for a one-shot timer"};
  }
  check_handled(m, "the timer '" + std::string{timer} + "'");
  set_timer(timer, period, /*repeats=*/true, m);
}

void raw_turn::cancel_timer(std::string_view timer) {
  check_name(timer, "a timer");
  erase_timer(timer);
}

void raw_turn::stash() {
  if (rejected_) throw turn_error{"a message cannot be both rejected and stashed: choose one"};
  if (forgets_) throw turn_error{"an actor cannot both stash a message and forget itself: choose one"};
  if (!stashed_) on_stash();
  stashed_ = true;
}

void raw_turn::unstash_all() { unstashes_ = true; }

void raw_turn::reject(std::string why) {
  if (stashed_) throw turn_error{"a message cannot be both stashed and rejected: choose one"};
  rejected_ = std::move(why);
}

void raw_turn::forget() {
  if (stashed_) throw turn_error{"an actor cannot both stash a message and forget itself: choose one"};
  on_forget();
  forgets_ = true;
}

const event_journal::applier& raw_turn::applier_of(std::string_view type, std::string_view name) const {
  const auto& appliers = facts_.kind.journal.appliers;
  const auto found = appliers.find(type);
  if (found == appliers.end()) {
    throw turn_error{"the kind '" + facts_.kind.name + "' does not define what the event " +
                     std::string{name} + " (" + std::string{type} + ") does to its state: add on_event<" +
                     std::string{name} + ">(…)"};
  }
  return found->second;
}

void raw_turn::set_state_bytes(std::vector<std::byte> state, bool handed_out) {
  if (!std::ranges::equal(state, facts_.state)) {
    if (const auto checked = check_stored(state); !checked) {
      throw invalid_value{"the new state of actor '" + facts_.name + "' " + checked.error().text};
    }
  }
  new_state_ = std::move(state);
  handed_out_ = handed_out;
}

void raw_turn::record_raw(const typed_message& e, const std::function<void()>& apply) {
  check_body(e, "an event");
  const bool was_spoilt = std::exchange(spoilt_, true);
  apply();
  spoilt_ = was_spoilt;
  events_.push_back({e.type, {e.body.begin(), e.body.end()}});
}

}  // namespace posthorn

#include "client/client_calls.hpp"

#include "base/backoff.hpp"
#include "base/json_parse.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "client/node_connection.hpp"

#include <algorithm>
#include <array>

namespace posthorn::workers {

namespace {

using namespace std::chrono_literals;

constexpr auto call_sweep_period = 100ms;

std::string receiver_of_call(const item& call) {
  const fields given{call};
  return in_quotes(
      given.text_or("to", given.text_or("exchange", given.text_or("kind", given.text_or("op")))));
}

bool is_long_poll(const item& call) {
  const auto verb = fields{call}.text("do");
  return verb == "watch" || verb == "read";
}

bool may_have_effect(const client_call& call) {
  if (call.repeating == client_call::repetition::needs_key) return true;
  const fields given{call.message};
  if (given.text("do") != "control") return given.text("do") == "publish";
  const auto operation = given.text_or("op");
  return std::ranges::none_of(
      std::array{".get", ".list", ".count", ".search", ".export", ".read", "tokens.create"},
      [&](const char* verb) { return operation.ends_with(verb); });
}

// A frame would change a text that is not UTF-8.
result<void> check_call_texts(const item& call) {
  constexpr std::size_t name_size_max = 255;
  for (const auto& field : call.head) {
    const auto* const text = field.value().if_string();
    const auto size_max = field.key() == "key" ? requests::key_size_max : name_size_max;
    if (text != nullptr && (text->size() > size_max || !is_utf8(*text)))
      return refused("the field " + in_quotes(field.key()) + " of a call must be UTF-8, and have at most " +
                     std::to_string(size_max) + " bytes");
  }
  return {};
}

// Returns nullopt if the call has succeeded.
std::optional<error> failure_in_reply(const item& reply, const item& call) {
  const fields given{reply};
  if (const auto code = given.text_or("error"); !code.empty()) {
    const std::string text{given.text_or("text", code)};
    if (code == "timeout") return error{errc::unreachable, text, error_detail::timeout};
    if (code == "overloaded") return overloaded(text);
    if (code == "conflict") return error{errc::refused, text, error_detail::conflict};
    if (code == "not_found") return error{errc::refused, text, error_detail::not_found};
    return error{errc::refused, text, code == "forbidden" ? error_detail::forbidden : error_detail::none};
  }
  const auto type = given.text_or("type");
  if (type == requests::conflict_type)
    return error{errc::refused,
                 "the idempotency key was used for another message to " + receiver_of_call(call),
                 error_detail::conflict};
  if (type == requests::dropped_type)
    return error{errc::overloaded, "the call to " + receiver_of_call(call) + " had not begun by its deadline",
                 error_detail::dropped};
  if (type != error_reply_type) return std::nullopt;
  const auto body = given.body("body");
  const std::string_view text{reinterpret_cast<const char*>(body.data()), body.size()};
  const auto reason = parse_json(text).value;
  return error{errc::refused, std::string{reason.is_string() ? std::string_view{reason.get_string()} : text},
               error_detail::rejected};
}

// Only an actor's own reply also tells what has become of an earlier copy of the call.
error failure_of_repetition(error why, error_detail detail = error_detail::none) {
  if (why.code == errc::unreachable || why.detail == error_detail::rejected ||
      why.detail == error_detail::conflict)
    return why;
  return {errc::unreachable, why.text + "; the call was sent before, and that copy may be handled", detail};
}

}  // namespace

client_calls::client_calls(const client_settings& settings, std::string key_prefix)
    : within_{settings.within},
      count_max_{settings.open_calls_max},
      size_max_{settings.open_bytes_max},
      is_from_worker_{settings.from_worker},
      keys_{std::move(key_prefix)} {}

std::int64_t client_calls::add(client_call next, clock::time_point now) {
  if (!next.within) next.within = within_;
  const auto size = next.message.bodies.empty() ? 0 : next.message.bodies.front().size();
  if (const auto admitted = admit(next, size); !admitted) {
    complete(next, admitted.error());
    return 0;
  }
  auto& head = next.message.head;
  if (head.contains("key")) {
    keys_.mark_keyed(next.message);
  } else if (next.repeating == client_call::repetition::needs_key) {
    keys_.mark(next.message, next.within->value() != time_span::longest);
  }
  head["t"] = "call";
  head["id"] = ++last_id_;
  if (is_from_worker_) head["fromWorker"] = true;
  size_ += size;
  const auto call = open_.emplace_hint(open_.end(), last_id_, open_call{std::move(next), now, size});
  sweep_at_ = std::min(sweep_at_, call->second.ends_at());
  send(call, now);
  return last_id_;
}

void client_calls::cancel(std::int64_t id) {
  const auto call = open_.find(id);
  if (call == open_.end()) return;
  if (call->second.is_sent) output_(item{boost::json::object{{"t", "cancel"}, {"id", id}}});
  call->second.asked.done = nullptr;
  finish(call, item{});
}

std::string client_calls::why_waiting(std::int64_t id) const {
  const auto call = open_.find(id);
  return outage_.empty() && call != open_.end() ? call->second.last_failure : outage_;
}

result<void> client_calls::admit(const client_call& next, std::size_t size) const {
  if (closed_by_) return *closed_by_;
  if (next.within->value() <= 0ms) return refused("the option 'within' must be at least 1 ms");
  if (next.deadline && next.deadline->value() < 0ms)
    return refused("the option 'deadline' must not be negative");
  if (size > body_size_max)
    return refused("the message has " + std::to_string(size) + " bytes, and the limit is " +
                   std::to_string(body_size_max));
  if (auto checked = check_call_texts(next.message); !checked) return checked;
  if (open_.size() >= count_max_ || (!open_.empty() && size_ + size > size_max_))
    return overloaded(std::to_string(open_.size()) + " calls with " + std::to_string(size_) +
                      " bytes are open: wait for some of them first");
  return {};
}

void client_calls::send(call_map::iterator call, clock::time_point now) {
  // A run's result is not recorded under a key, and may be lost with a leader. So it is requested again.
  constexpr std::chrono::milliseconds result_period = 30s;
  if (!output_) return;
  auto& open = call->second;
  auto& asked = open.asked;
  const fields given{asked.message};
  // The node closes a connection whose frame exceeds 256 KiB. The rest is for the head of the call.
  constexpr std::size_t holder_size_max = std::size_t{252} << 10;
  if (has_call_token_ && open.size > holder_size_max) {
    const auto why = refused("the message has " + std::to_string(open.size) +
                             " bytes, and the limit with a call token is " + std::to_string(holder_size_max));
    return finish(call, open.was_repeated ? failure_of_repetition(why) : why);
  }
  const auto passed = std::chrono::floor<std::chrono::milliseconds>(now - open.added_at);
  if (given.text("do") == "request") {
    const auto left = std::max(asked.within->value() - passed, 1ms);
    const auto within = asked.repeating == client_call::repetition::is_harmless
                            ? std::min(left, result_period)
                        : asked.within->value() == time_span::longest ? 0ms
                                                                      : left;
    asked.message.head["within"] = within.count();
  }
  if (asked.deadline)
    asked.message.head["deadline"] = std::max(asked.deadline->value() - passed, 0ms).count();
  open.is_sent = true;
  output_(asked.message);
}

void client_calls::on_welcome(const fields& welcome, std::function<void(const item&)> output,
                              clock::time_point now) {
  if (closed_by_) return;
  on_account(welcome.text_or("account"));
  output_ = std::move(output);
  sweep(now);
  outage_.clear();
}

// The node deduplicates by user, so it would handle a call again if another user repeated it.
void client_calls::on_account(std::string_view account) {
  if (account.empty()) return;
  const auto previous = std::exchange(account_, std::string{account});
  if (previous.empty() || previous == account) return;
  const error changed{errc::unreachable, "the user has changed at a reconnect; the call may still be handled",
                      error_detail::closed};
  for (auto next = open_.begin(); next != open_.end();) {
    const auto call = next++;
    if (!is_long_poll(call->second.asked.message)) finish(call, changed);
  }
}

void client_calls::on_item(item received, clock::time_point now) {
  const fields given{received};
  const auto what = given.text("t");
  if (what == "blocked") outage_ = given.text_or("text");
  if (what != "reply" && what != "waiting") return;
  const auto call = open_.find(given.number("id"));
  if (call == open_.end()) return;
  if (what == "reply") return on_reply(call, std::move(received), now);
  call->second.last_failure = given.text_or("text");
}

void client_calls::on_reply(call_map::iterator call, item reply, clock::time_point now) {
  auto& open = call->second;
  const bool is_harmless = open.asked.repeating == client_call::repetition::is_harmless;
  const auto code = fields{reply}.text_or("error");
  // A limit that lasts must not look like a lack of news.
  constexpr unsigned refusals_max = 8;
  const bool needs_pause =
      code == "overloaded" && is_long_poll(open.asked.message) && ++open.refusal_count < refusals_max;
  if (needs_pause) {
    open.pause = next_backoff(open.pause, 250ms, 5000ms);
    open.repeat_at = now + open.pause;
  }
  if (open.asked.done && (code == "unavailable" || (code == "timeout" && is_harmless) || needs_pause)) {
    if (code != "timeout") open.last_failure = fields{reply}.text_or("text");
    mark_unsent(open);
    sweep_at_ = std::min(sweep_at_, now + call_sweep_period);
    return;
  }
  const auto failure = failure_in_reply(reply, open.asked.message);
  // The first copy may have deleted the schedule or the limit.
  const bool is_deleted = failure && open.was_repeated && failure->detail == error_detail::not_found &&
                          fields{open.asked.message}.text_or("op").ends_with(".delete");
  if (!failure || is_deleted) return finish(call, std::move(reply));
  const bool is_unknown = open.was_repeated && may_have_effect(open.asked);
  finish(call, is_unknown ? failure_of_repetition(*failure, error_detail::timeout) : *failure);
}

void client_calls::on_lost(std::string why) {
  output_ = nullptr;
  outage_ = std::move(why);
  for (auto next = open_.begin(); next != open_.end();) {
    const auto call = next++;
    mark_unsent(call->second);
    if (!call->second.asked.done) finish(call, item{});
  }
}

void client_calls::close(const error& why) {
  if (closed_by_) return;
  closed_by_ = why;
  on_lost(why.text);
  const error unknown{errc::unreachable, why.text + "; the call may still be handled", why.detail};
  while (!open_.empty()) finish(open_.begin(), open_.begin()->second.was_repeated ? unknown : why);
}

void client_calls::sweep(clock::time_point now) {
  sweep_at_ = clock::time_point::max();
  for (auto next = open_.begin(); next != open_.end();) {
    const auto call = next++;
    auto& open = call->second;
    if (!open.asked.done) continue;
    if (now < open.ends_at()) {
      // Calls that end one after another share a sweep.
      sweep_at_ = std::min(sweep_at_, std::max(open.ends_at(), now + call_sweep_period));
      if (now < open.repeat_at) {
        sweep_at_ = std::min(sweep_at_, open.repeat_at);
      } else if (!open.is_sent) {
        send(call, now);
      }
      continue;
    }
    const auto& cause = outage_.empty() ? open.last_failure : outage_;
    const error late{errc::unreachable,
                     "no reply from " + receiver_of_call(open.asked.message) + " within " +
                         std::to_string(open.asked.within->value().count()) + " ms" +
                         (cause.empty() ? "" : ": " + cause),
                     error_detail::timeout};
    open.is_sent ? complete(open.asked, late) : finish(call, late);
  }
}

void client_calls::mark_unsent(open_call& call) {
  if (!std::exchange(call.is_sent, false)) return;
  call.was_repeated = true;
  keys_.on_repeated(call.asked.message);
}

void client_calls::complete(client_call& call, result<item> outcome) {
  if (call.done) ended_.push_back({std::exchange(call.done, nullptr), std::move(outcome)});
}

void client_calls::finish(call_map::iterator call, result<item> outcome) {
  complete(call->second.asked, std::move(outcome));
  keys_.on_ended(call->second.asked.message);
  size_ -= call->second.size;
  open_.erase(call);
}

}  // namespace posthorn::workers

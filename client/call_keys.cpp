#include "client/call_keys.hpp"

#include <utility>

namespace posthorn::workers {

void call_keys::mark(item& call, bool has_time_limit) {
  if (fields{call}.text("do") == "send") return add_sender(call);
  if (has_time_limit) return add_to_session(call);
  call.head["key"] = next_name();
}

void call_keys::mark_keyed(item& call) {
  if (fields{call}.text("do") != "send") return;
  const auto& sender = sender_to(call);
  call.head["session"] = sender.name;
}

void call_keys::on_ended(const item& call) {
  if (is_in_session(call)) open_.erase(fields{call}.number("number"));
}

void call_keys::on_repeated(const item& call) {
  if (is_in_session(call)) session_ = {};
}

bool call_keys::is_in_session(const item& call) const {
  const fields given{call};
  return given.flag("generated") && given.text("key") == session_.name;
}

void call_keys::add_to_session(item& call) {
  // One slow call must not make the actors keep the replies to all later ones.
  constexpr std::int64_t span_max = 4096;
  if (session_.name.empty() || (!open_.empty() && session_.last - *open_.begin() >= span_max)) {
    session_ = {next_name()};
    open_.clear();
  }
  open_.insert(++session_.last);
  call.head["key"] = session_.name;
  call.head["generated"] = true;
  call.head["number"] = session_.last;
  call.head["open"] = *open_.begin();
}

// An actor remembers few ranges of numbers for each sender, so each receiver has its own sequence without gaps.
// A receiver that was not used for a generation is forgotten, and starts again under a new name.
call_keys::numbering& call_keys::sender_to(const item& call) {
  constexpr std::size_t generation_size = 50'000;
  if (recent_senders_.size() >= generation_size) older_senders_ = std::exchange(recent_senders_, {});
  const std::string to{fields{call}.text("to")};
  auto& sender = recent_senders_[to];
  if (sender.name.empty()) {
    const auto older = older_senders_.find(to);
    sender = older != older_senders_.end() ? older->second : numbering{next_name()};
  }
  return sender;
}

void call_keys::add_sender(item& call) {
  auto& sender = sender_to(call);
  call.head["sender"] = sender.name;
  call.head["number"] = ++sender.last;
}

}  // namespace posthorn::workers

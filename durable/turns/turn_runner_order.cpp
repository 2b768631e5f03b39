// The part of a turn runner that keeps the order of each sender: see sender_lines.hpp.
#include "durable/turns/turn_runner.hpp"

#include "broker/interfaces/internal_actors.hpp"
#include "broker/interfaces/requests.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/message/sender_stamp.hpp"

#include <algorithm>
#include <array>
#include <utility>
#include <vector>

namespace posthorn {

namespace {

// Returns 0 if the message is independent of all others. A run orders its controls and the replies to its steps itself.
std::uint64_t ordered_sender_of(const envelope& message, std::string_view actor) {
  constexpr std::array controls{requests::cancel_type,    requests::retry_type, requests::skip_type,
                                requests::terminate_type, requests::reset_type, requests::join_type};
  const auto properties = message.properties();
  const auto sender = stamp_of(properties).sender;
  // A dead letter that is sent back has lost its place.
  if (sender == 0 || message.dead_lettered()) return 0;
  const auto type = text_property(properties, property::type).value_or("");
  const bool is_independent = std::ranges::count(controls, type) != 0 ||
                              requests::is_step(actor, correlation_id_of(properties).value_or(""));
  return is_independent ? 0 : sender;
}

}  // namespace

bool turn_runner::orders_senders() const {
  return !handler_->has_independent_messages() && !handler_->prepares() &&
         !is_internal_actor(port_.origin->name) && node_.faults.in_workflows != "retry_overtaken";
}

bool turn_runner::holds_too_many() const noexcept {
  return lines_.is_full() && lines_.last() < box_.next_in_turn().value_or(sequence_end);
}

void turn_runner::hold_successors_of(sequence at, const envelope& message) {
  const auto sender = ordered_sender_of(message, port_.origin->name);
  if (sender == 0 || !orders_senders()) return;
  lines_.on_failed(sender, at);
  reported_held_count_ = 0;  // The problem may be listed anew.
  lines_.revoke_admissions();
  for (auto count = to_take_.size(); count != 0; --count) {
    auto next = std::move(to_take_.front());
    to_take_.pop_front();
    line_up(std::move(next));
  }
}

void turn_runner::line_up(delivery message) {
  if (lines_.admit(ordered_sender_of(*message.message, port_.origin->name), message.at)) {
    to_take_.push_back(std::move(message));
    return;
  }
  // The timeout of an ask looks for its reply among the earlier messages.
  const auto correlation = correlation_id_of(message.message->properties()).value_or("");
  box_.defer(own_, message.at, /*is_hidden=*/!correlation.starts_with(requests::question_start));
  needs_dispatch_ = needs_dispatch_ || box_.ready_count() != 0;
}

void turn_runner::release_successors_of(sequence at) {
  std::vector<sequence> woken;
  lines_.on_left(at, woken);
  wake_held(woken);
}

void turn_runner::wake_held(const std::vector<sequence>& woken) {
  for (const auto at : woken) box_.end_deferral(at);
  needs_dispatch_ = needs_dispatch_ || !woken.empty();
}

void turn_runner::restore_lines(const mailbox::store_reader& read) {
  if (box_.delayed_count() == 0 || !orders_senders()) return;
  const auto past = box_.deliveries_so_far();
  for (const auto& one : past.returned) {
    if (one.change.due == 0 || !box_.is_outstanding(one.at)) continue;
    for (const auto& found : read({{one.at, one.at}, 1, 0, /*may_find_none=*/true}))
      hold_successors_of(found.at, *found.message);
  }
}

void turn_runner::expect_removals(sequence_range among) {
  if (lines_.empty()) return;
  const auto known = removals_.value_or(among);
  removals_ = sequence_range{std::min(known.first, among.first), std::max(known.last, among.last)};
}

void turn_runner::update_lines(const effects& fx) {
  if (lines_.empty() && reported_held_count_ == 0) [[likely]]
    return;
  std::vector<sequence> woken;
  for (const auto& dead : fx.dead_letters) lines_.on_left(dead.at, woken);
  if (const auto among = std::exchange(removals_, std::nullopt))
    lines_.remove_if(
        *among, [this](sequence at) { return !box_.is_outstanding(at); }, woken);
  wake_held(woken);
  const auto count = lines_.held_count();
  if (std::exchange(reported_held_count_, count) == count && !failed_) return;
  for (const auto what : {problem_kind::failing, problem_kind::unknown_type})
    node_.problems.set_held_count(what, port_.path, count);
}

}  // namespace posthorn

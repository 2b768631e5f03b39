#include "gateway/mqtt/session_state.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::mqtt {
namespace {

constexpr std::int64_t end_of_time = INT64_MAX;

std::int64_t end_of_session(const session_state& s, const downtime& stops) noexcept {
  if (s.ends_at == 0 || s.ends_at == end_of_time) return s.ends_at;
  const auto duration = std::int64_t{s.expiry} * 1000;
  return duration == 0 ? s.ends_at : stops.end_of(s.ends_at - duration, duration);
}

void go_offline(session_state& s, std::int64_t now) {
  if (std::exchange(s.run, 0) == 0) return;
  s.ends_at = s.expiry == never_expires ? end_of_time : now + std::int64_t{s.expiry} * 1000;
  if (s.will) s.will_at = std::min(s.ends_at, now + std::int64_t{s.will_delay} * 1000);
}

void start_connection(session_state& s, const state_request& request, std::int64_t now,
                      session_effects& effects, const downtime& stops) {
  const auto& first = request.operations.front();
  go_offline(s, now);
  const bool starts_anew = first.what == operation::verb::clean_start || s.is_other_user(request);
  s.advance(starts_anew ? end_of_time : now, effects, stops);
  s.was_present = !s.is_ended();
  if (!s.was_present || s.account.empty()) s.account = first.text;
  s.vhost = request.vhost;
  s.client = request.client;
  s.epoch = request.epoch;
  s.run = first.number;
  s.last_request = 0;
  s.was_lost = false;
  s.ends_at = s.will_at = 0;
  s.will = nullptr;
}

void remove_subscription(session_state& s, const subscription& next) {
  const auto found = std::find_if(s.subscriptions.begin(), s.subscriptions.end(),
                                  [&](const subscription& one) { return one.filter == next.filter; });
  if (found == s.subscriptions.end()) return;
  if (found->is_shared() && found->member != next.member) s.left_shares.push_back(*found);
  s.subscriptions.erase(found);
}

auto find_outbound(session_state& s, std::uint64_t packet_id) {
  return std::find_if(s.outbound.begin(), s.outbound.end(),
                      [packet_id](const outbound_message& one) { return one.stored_id() == packet_id; });
}

// `is_from_queue`: the session's own queue may deliver the message again.
void store_outbound(session_state& s, outbound_message message, bool is_from_queue) {
  expects(s.outbound.size() < 0x8000, "connections keep the stored messages within their window");
  if (is_from_queue) {
    if (std::count(s.unerased.begin(), s.unerased.end(), message.uid) != 0) return;
    if (s.unerased.size() == session_state::unerased_max) s.unerased.erase(s.unerased.begin());
    s.unerased.push_back(message.uid);
  }
  do {
    message.serial = ++s.last_serial;
  } while (find_outbound(s, message.stored_id()) != s.outbound.end());
  s.outbound.push_back(std::move(message));
}

void apply_operation(session_state& s, const operation& step, std::int64_t now, session_effects& effects) {
  using verb = operation::verb;
  const auto packet_id = static_cast<std::uint16_t>(step.number);
  switch (step.what) {
    case verb::set_will:
      s.will = step.message.envelope;
      s.will_delay = static_cast<std::uint32_t>(step.number);
      break;
    case verb::set_expiry: s.expiry = static_cast<std::uint32_t>(step.number); break;
    case verb::disconnect: go_offline(s, now); break;
    case verb::lose:
      if (s.run != step.number) break;
      s.was_lost = true;
      go_offline(s, now);
      break;
    case verb::subscribe:
      remove_subscription(s, step.subscription);
      s.subscriptions.push_back(step.subscription);
      break;
    case verb::unsubscribe: remove_subscription(s, {step.subscription.filter}); break;
    case verb::publish:
      if (s.inbound.insert(packet_id).second) effects.published.push_back(step.message.envelope);
      break;
    case verb::release: s.inbound.erase(packet_id); break;
    case verb::take:
      if (!s.is_ended()) store_outbound(s, step.message, step.number != 0);
      break;
    case verb::erased: std::erase(s.unerased, step.number); break;
    case verb::received:
      if (const auto found = find_outbound(s, packet_id); found != s.outbound.end())
        found->envelope = nullptr;
      break;
    case verb::complete:
      if (const auto found = find_outbound(s, packet_id); found != s.outbound.end()) s.outbound.erase(found);
      break;
    default: break;
  }
}

bool is_connect(const state_request& request) {
  return !request.operations.empty() && request.operations.front().what <= operation::verb::clean_start;
}

}  // namespace

bool session_state::is_other_user(const state_request& request) const noexcept {
  return is_connect(request) && are_different_users(account, request.operations.front().text);
}

session_effects session_state::on(const state_request& request, std::int64_t now, const downtime& stops) {
  session_effects effects;
  const bool is_from_connection = request.epoch != 0;
  if (is_from_connection) {
    if (request.epoch > epoch && is_connect(request)) start_connection(*this, request, now, effects, stops);
    effects.is_refused = request.epoch != epoch || run == 0;
    if (effects.is_refused || request.number <= last_request) return effects;
    last_request = request.number;
    known_serial = request.known_serial;
  }
  for (const auto& step : request.operations) apply_operation(*this, step, now, effects);
  if (is_from_connection) advance(now, effects, stops);
  return effects;
}

void session_state::advance(std::int64_t now, session_effects& effects, const downtime& stops) {
  if (will_at != 0 && will_at <= now) {
    effects.will = std::exchange(will, nullptr);
    effects.will_epoch = epoch;
    effects.is_will_late = was_lost;
    will_at = 0;
  }
  if (ends_at == 0 || end_of_session(*this, stops) > now) return;
  ends_at = expiry = 0;
  for (auto& one : std::exchange(subscriptions, {})) {
    if (one.is_shared()) left_shares.push_back(std::move(one));
  }
  inbound.clear();
  outbound.clear();
  unerased.clear();
}

std::int64_t session_state::next_due(const downtime& stops) const noexcept {
  if (will_at != 0) return will_at;
  return ends_at == end_of_time ? 0 : end_of_session(*this, stops);
}

session_state session_state::news_for(const state_request& request) const {
  session_state out{.epoch = epoch, .was_present = was_present, .expiry = expiry};
  if (request.epoch != epoch || run == 0) return out;
  if (is_connect(request)) {
    out.subscriptions = subscriptions;
    out.inbound = inbound;
  }
  std::copy_if(outbound.begin(), outbound.end(), std::back_inserter(out.outbound),
               [&](const outbound_message& one) { return one.serial > request.known_serial; });
  return out;
}

}  // namespace posthorn::mqtt

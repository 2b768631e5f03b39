#include "durable/controls/limits/held_leases.hpp"

#include "base/answer_field.hpp"
#include "durable/controls/limits/limit_state.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::permits {
namespace {

// A lease is renewed after one such part. Its attempt gets the last part to stop.
constexpr std::int64_t lease_parts = 5;
constexpr std::int64_t renewal_retry_delay = 200;

}  // namespace

permit::state held_leases::entry::status(std::int64_t now) {
  if (now_is == permit::state::held && stop_at <= now) now_is = permit::state::lost;
  return now_is;
}

void held_leases::add(std::int64_t holder, std::uint64_t number, std::int64_t stop_time,
                      std::function<void()> on_change) {
  leases_.emplace(holder, entry{number, stop_time, std::move(on_change)});
}

void held_leases::erase(std::int64_t holder, std::int64_t stop_by) {
  const auto& one = leases_.at(holder);
  if (one.renew_at != never)
    released_.emplace(stop_by == 0 ? 0 : std::max(stop_by, one.ends_at),
                      boost::json::object{{"number", one.number}, {"holder", holder}});
  leases_.erase(holder);
}

permit::state held_leases::status(std::int64_t holder, std::int64_t now) {
  return leases_.at(holder).status(now);
}

std::int64_t held_leases::request_due() const {
  if (sent_at_) return never;
  auto due = released_.empty() ? never : released_.begin()->first;
  for (const auto& [holder, one] : leases_) due = std::min(due, one.renew_at);
  return std::max(due, retry_at_);
}

std::optional<boost::json::object> held_leases::next_request(std::int64_t now) {
  if (request_due() > now) return std::nullopt;
  // All leases join a renewal, so that their number does not determine the number of commits.
  const bool renews = std::ranges::any_of(leases_, [now](const auto& one) {
    return one.second.now_is != permit::state::claiming && one.second.renew_at <= now;
  });
  boost::json::object out;
  // If this request fails, the released permits expire.
  auto& release = out["release"].emplace_array();
  while (!released_.empty() && released_.begin()->first <= now)
    release.push_back(std::move(released_.extract(released_.begin()).mapped()));
  // A lease has to outlast two requests, however slow the commits are.
  out["lease_min"] = lease_parts * reply_time_;
  auto& hold = out["hold"].emplace_array();
  for (const auto& [holder, one] : leases_) {
    // A lost permit is still renewed if possible, because its attempt may ignore the request to stop.
    if (renews ? one.renew_at == never : one.renew_at > now) continue;
    asked_.push_back(holder);
    hold.push_back(
        boost::json::object{{"number", one.number}, {"holder", holder}, {"stop_time", one.stop_time}});
  }
  sent_at_ = now;
  return out;
}

void held_leases::on_reply(const control::call_outcome& reply, std::int64_t now) {
  using state = permit::state;
  const auto sent_at = std::exchange(sent_at_, std::nullopt).value();
  const auto asked = std::exchange(asked_, {});
  if (reply.failure) retry_at_ = now + renewal_retry_delay;
  if (reply.failure && reply.failure->kind != control::failure_kind::not_found) return;
  reply_time_ = now - sent_at;
  const boost::json::value body = reply.value;
  const auto& held = items_at(body, "held");
  const auto lease_time = integer_at(body, "lease");
  for (std::size_t index = 0; index < asked.size(); ++index) {
    const auto found = leases_.find(asked[index]);
    if (found == leases_.end()) continue;
    auto& one = found->second;
    const bool is_claim = one.now_is == state::claiming;
    if (index >= held.size() || held[index] != true) {
      one.now_is = is_claim ? state::denied : state::lost;
      one.renew_at = never;
      continue;
    }
    one.renew_at = sent_at + lease_time / lease_parts;
    one.ends_at = now + lease_time;
    one.stop_at = std::max(one.stop_at, sent_at + lease_time - lease_time / lease_parts);
    // After a late reply, the attempt starts with the next renewal.
    if (is_claim && now < sent_at + lease_time / 4) one.now_is = state::held;
  }
}

void held_leases::take_changes(std::int64_t now, std::vector<std::function<void()>>& out) {
  for (auto& [holder, one] : leases_) {
    const auto current = one.status(now);
    if (std::exchange(one.reported, current) != current) out.push_back(one.on_change);
  }
}

std::int64_t held_leases::next_due() const {
  auto due = request_due();
  for (const auto& [holder, one] : leases_) {
    if (one.reported == permit::state::held) due = std::min(due, one.stop_at);
  }
  return due;
}

}  // namespace posthorn::permits

#include "management/live/live_client.hpp"

#include <utility>

namespace posthorn::http {

std::optional<live_fault> live_client::on(const live_request& request) {
  return std::visit([&](const auto& one) { return follow(one); }, request);
}

std::optional<live_fault> live_client::follow(const live_subscription& want) {
  is_paused_ = false;
  const auto known = wants_.find(want.id);
  if (known == wants_.end() && wants_.size() >= wants_max) {
    return live_fault{want.id, 429,
                      "there are " + std::to_string(wants_max) + " subscriptions already: drop one first"};
  }
  if (known == wants_.end()) {
    wants_.emplace(want.id, wanted{want, live_updates{want.id}});
  } else {
    auto& one = known->second;
    one.what = want;
    one.answer.begin_anew();
    one.next_at = 0;
    one.fault.clear();
  }
  return std::nullopt;
}

std::optional<live_fault> live_client::follow(const live_got& got) {
  // One that was dropped may still be on its way.
  if (const auto known = wants_.find(got.id); known != wants_.end()) known->second.answer.on_got(got.seq);
  return std::nullopt;
}

std::optional<live_fault> live_client::follow(const live_drop& drop) {
  wants_.erase(drop.id);
  return std::nullopt;
}

std::optional<live_fault> live_client::follow(const live_pause&) {
  is_paused_ = true;
  return std::nullopt;
}

void live_client::begin_anew() {
  for (auto& [id, one] : wants_) one.answer.begin_anew();
}

void live_client::tell(std::int64_t now, std::int64_t date,
                       const std::function<live_outcome(const live_subscription&)>& picture_of,
                       const std::function<bool(std::vector<live_frame>)>& send) {
  for (auto& [id, one] : wants_) {
    if (now < one.next_at || !one.answer.may_tell()) continue;
    if (is_paused_ && one.what.what != live_subject::health) continue;
    const auto picture = picture_of(one.what);
    if (const auto* const fault = std::get_if<live_fault>(&picture)) {
      one.next_at = now + std::chrono::milliseconds{1000}.count();
      auto text = live_error_text({id, fault->status, fault->reason});
      if (text == one.fault) continue;
      one.fault = text;
      one.answer.begin_anew();
      if (!send({{false, std::move(text)}})) return;
      continue;
    }
    const auto& made = std::get<std::shared_ptr<const live_snapshot>>(picture);
    if (!made) continue;
    one.fault.clear();
    // Somewhat earlier, so that a timer that fires early does not make it wait for the next time.
    one.next_at = now + (is_paused_ ? paused_interval : interval_of(one.what.what)).count() - 20;
    auto frames = one.answer.tell(*made, date);
    if (!frames.empty() && !send(std::move(frames))) return;
  }
}

}  // namespace posthorn::http

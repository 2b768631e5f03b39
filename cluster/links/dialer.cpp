#include "cluster/links/dialer.hpp"

#include "base/backoff.hpp"
#include "base/readable_text.hpp"

#include <algorithm>

namespace posthorn::cluster::linking {
namespace {

constexpr std::chrono::microseconds dial_pause_min{5'000}, dial_pause_max{200'000};
constexpr std::chrono::seconds lookup_interval{1};

}  // namespace

struct dialer::target {
  struct attempts {
    bool is_under_way = false;
    std::chrono::microseconds pause{0}, not_before{0};
  };

  explicit target(const std::string& text) : address{text}, parsed{parse_address(text)} {}

  std::string address;
  result<host_and_port> parsed;
  std::vector<tcp::endpoint> endpoints;
  std::size_t endpoint_index = 0;
  // Advances when the node refuses a connection, because it may have the other secret.
  std::size_t key_index = 0;
  std::optional<error> round_failure;  // is reported when all endpoints have failed
  attempts lookups;
  std::array<attempts, lane_count> lanes{};
  std::optional<result<store_id>> reported;
  store_id last_found{};
};

dialer::dialer(loop& thread, connection_context& context, const node_identity& self, logger log, hooks told)
    : loop_{thread}, context_{context}, self_{self}, complaints_{std::move(log)}, told_{std::move(told)} {
  way_back_->thread = &thread;
}

void dialer::set_addresses(const std::vector<std::string>& addresses) {
  const auto before = std::exchange(targets_, {});
  for (const auto& address : addresses) {
    const auto known = before.find(address);
    targets_.emplace(address, known != before.end() ? known->second : std::make_shared<target>(address));
  }
  look_soon();
}

void dialer::look_soon() {
  if (std::exchange(will_look_, true)) return;
  loop_.post([this] {
    will_look_ = false;
    for (const auto& [address, one] : targets_) look(one);
  });
}

void dialer::look(const target_ptr& at) {
  if (!at->parsed) return report(*at, at->parsed.error());
  if (at->address == self_.address) return report(*at, self_.store);
  const bool is_known = at->reported && at->reported->has_value();
  if (!is_known) look_up(at);
  if (at->endpoints.empty()) return;
  for (std::size_t index = 0; index < lane_count; ++index) {
    auto& tried = at->lanes.at(index);
    const bool is_wanted = is_known ? told_.lacks_connection(**at->reported, index) : index == small_lane;
    if (!is_wanted)
      tried.pause = {};
    else if (!tried.is_under_way && time_since_boot() >= tried.not_before)
      dial(at, index);
  }
}

void dialer::look_up(const target_ptr& at) {
  if (const auto numeric = at->parsed->as_endpoint()) {
    at->endpoints = {*numeric};
    return;
  }
  if (at->lookups.is_under_way || time_since_boot() < at->lookups.not_before) return;
  const auto on_found = [this, weak = std::weak_ptr{at}](const result<std::vector<tcp::endpoint>>& found) {
    const auto still = weak.lock();
    if (still == nullptr) return;
    still->lookups = {.not_before = time_since_boot() + lookup_interval};
    // While the name server fails, its last answer serves.
    if (found) still->endpoints = *found;
    if (still->endpoints.empty()) report(*still, found.error());
    look_soon();
  };
  at->lookups.is_under_way = true;
  try {
    std::thread{[back = way_back_, name = *at->parsed, on_found] {
      const auto found = resolve(name);
      const std::lock_guard lock{back->mutex};
      if (back->thread != nullptr) back->thread->post([on_found, found] { on_found(found); });
    }}.detach();
  } catch (const std::system_error& failure) {
    on_found(error{errc::unreachable, std::string{"cannot resolve its name: "} + failure.what()});
  }
}

void dialer::dial(const target_ptr& at, std::size_t lane_index) {
  auto& tried = at->lanes.at(lane_index);
  // Connections that end as soon as they are made do not keep the thread busy.
  tried.not_before = time_since_boot() + dial_pause_min;
  const auto told = [this, weak = std::weak_ptr{at}, lane_index,
                     key_index = at->key_index](const result<store_id>& outcome) {
    const auto still = weak.lock();
    if (still == nullptr) return;
    if (!outcome && outcome.error().code == errc::refused) still->key_index = key_index + 1;
    on_outcome(still, lane_index, outcome);
  };
  handshakes_.push_back(
      std::make_shared<connection>(context_, tcp::socket{loop_.io()}, lane_index, told, at->key_index));
  handshakes_.back()->dial(at->endpoints[at->endpoint_index % at->endpoints.size()]);
  tried.is_under_way = true;
}

void dialer::on_outcome(const target_ptr& at, std::size_t lane_index, const result<store_id>& outcome) {
  auto& tried = at->lanes.at(lane_index);
  tried.is_under_way = false;
  const auto now = time_since_boot();
  if (!outcome || told_.lacks_connection(*outcome, lane_index)) {
    tried.pause = next_backoff(tried.pause, dial_pause_min, dial_pause_max);
    tried.not_before = now + tried.pause;
  }
  if (tried.not_before > now) loop_.after(tried.not_before - now, [this] { look_soon(); });
  look_soon();
  if (outcome) {
    at->round_failure.reset();
    at->last_found = *outcome;
    return report(*at, outcome);
  }
  if (outcome.error().detail == error_detail::connection_refused) told_.on_refused(at->last_found);
  if (!at->round_failure || outcome.error().code == errc::refused) at->round_failure = outcome.error();
  if (++at->endpoint_index % at->endpoints.size() == 0)
    report(*at, *std::exchange(at->round_failure, std::nullopt));
}

void dialer::report(target& at, const result<store_id>& outcome) {
  if (at.reported && *at.reported == outcome) return;
  at.reported.emplace(outcome);
  if (!outcome && outcome.error().code == errc::refused)
    complaints_.add("there is no link to " + one_line(at.address) + ": " + outcome.error().text,
                    time_since_boot());
  loop_.post([this, address = at.address, outcome] { told_.on_outcome(address, outcome); });
}

void dialer::pass_time(std::chrono::microseconds passed, std::chrono::microseconds silence_max) {
  std::erase_if(handshakes_, [](const auto& one) { return !one->is_shaking_hands(); });
  for (const auto& one : handshakes_) one->pass_time(passed, silence_max);
  look_soon();
}

void dialer::close() {
  targets_.clear();
  for (const auto& one : std::exchange(handshakes_, {})) one->close();
  const std::lock_guard lock{way_back_->mutex};
  way_back_->thread = nullptr;
}

}  // namespace posthorn::cluster::linking

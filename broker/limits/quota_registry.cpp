#include "broker/limits/quota_registry.hpp"

#include "access/definitions/definitions_entry.hpp"
#include "actors/supervisor.hpp"
#include "base/readable_text.hpp"
#include "broker/node_context.hpp"
#include "broker/telemetry/metrics_text.hpp"

#include <algorithm>
#include <variant>

namespace posthorn {

namespace {

using wait_reason = quota_wait::reason;

// A publisher that waits for room asks so often. One that waits for its turn sleeps long enough for several turns to gather,
// and wakes often enough to hear of a new rate.
constexpr std::chrono::nanoseconds room_look_interval = std::chrono::milliseconds{100},
                                   turn_wait_min = std::chrono::milliseconds{5},
                                   turn_wait_max = std::chrono::seconds{1};
// Less than this beside the kept room counts as none.
constexpr std::uint64_t spare_room_min = std::uint64_t{1} << 20;

std::int64_t number_or_none(std::optional<std::uint64_t> number) noexcept {
  return number ? static_cast<std::int64_t>(*number) : -1;
}

std::string rounded_size(std::uint64_t size) {
  constexpr std::uint64_t mebibyte = std::uint64_t{1} << 20;
  return size < 10 * mebibyte ? std::to_string(size) + " B" : std::to_string(size / mebibyte) + " MiB";
}

std::optional<std::uint64_t> total_rate_of(const access_registry& access) {
  for (const auto& each : access.global_parameters()) {
    const auto* const fields = each.if_object();
    if (fields == nullptr || !says(*fields, "name", total_rate_parameter)) continue;
    if (const auto* const value = fields->if_contains("value")) return quota_number(whole_number(*value));
  }
  return std::nullopt;
}

std::uint64_t sum_of_rates(const access_registry& access, std::optional<std::string_view> but = {}) {
  std::uint64_t sum = 0;
  for (const auto& entry : access.vhosts()) {
    if (entry->what.name != but) sum += quota_of(entry->what.limits).rate.value_or(0);
  }
  return sum;
}

result<void> check_rates(std::uint64_t sum, std::optional<std::uint64_t> total) {
  if (!total || sum <= *total) return {};
  return refused("the quotas would add up to " + std::to_string(sum) + " publishes per second, and " +
                 std::string{total_rate_parameter} + " would be " + std::to_string(*total) +
                 ": lower a quota-rate, or raise the total");
}

void set_rate(rate_line& line, std::optional<std::uint64_t> rate) {
  // Turns that were taken at another rate would hold up the new one.
  if (line.rate.exchange(number_or_none(rate)) != number_or_none(rate)) line.next = quota_registry::time{0};
}

// Gives the time of the first turn. With `only_now`, none is taken unless that time has come.
quota_registry::time enter_line(rate_line& line, std::int64_t rate, std::uint64_t count,
                                quota_registry::time now, bool only_now = false) noexcept {
  auto next = line.next.load(std::memory_order_relaxed);
  for (;;) {
    const auto turns = take_turns(next, now, static_cast<std::uint64_t>(rate), count);
    if (only_now && turns.first > now) return turns.first;
    if (line.next.compare_exchange_weak(next, turns.next, std::memory_order_relaxed)) return turns.first;
  }
}

void count_turns_elsewhere(rate_line& line, std::uint64_t before, std::uint64_t after,
                           quota_registry::time now) {
  if (const std::int64_t rate = line.rate; rate > 0 && after > before)
    enter_line(line, rate, after - before, now);
}

}  // namespace

std::uint64_t room_for_messages(const node_context& node, bool with_free_pages) {
  const auto space = node.store.space(with_free_pages);
  const auto above = [](std::uint64_t room, std::uint64_t floor) { return room - std::min(room, floor); };
  const auto room = std::min(above(space.room_on_disk(), node.disk_free_min),
                             above(space.room_in_map(), std::min(node.disk_free_min, space.map_size / 20)));
  return above(room, node.publishes.used());
}

std::string_view quota_wait::text() const noexcept {
  switch (why) {
    case reason::rate: return "the virtual host has reached its quota-rate";
    case reason::little_room: return "the virtual host is close to its storage limit";
    case reason::own_size: return "the virtual host has used up its quota-bytes";
    case reason::kept_room: return "the remaining disk space is reserved for other virtual hosts";
    case reason::no_rate: return "the virtual host has no share of the rate";
  }
  return {};
}

std::shared_ptr<quota_account> quota_registry::account_of(const std::string& vhost) {
  const std::lock_guard guard{mutex_};
  auto& account = accounts_[vhost];
  if (!account) account = std::make_shared<quota_account>();
  return account;
}

void quota_registry::follow(const access_registry& access) {
  const auto total = total_rate_of(access);
  const std::lock_guard guard{mutex_};
  auto before = std::exchange(accounts_, {});
  limited_.clear();
  for (const auto& entry : access.vhosts()) {
    const auto& name = entry->what.name;
    auto account = before.contains(name) ? std::move(before[name]) : std::make_shared<quota_account>();
    const auto its = quota_of(entry->what.limits);
    account->size_max = number_or_none(its.size);
    set_rate(account->publishes, its.rate);
    if (its.size || its.rate) limited_.emplace(name, account);
    accounts_.emplace(name, std::move(account));
  }
  set_rate(shared_, total ? std::optional{*total - std::min(*total, sum_of_rates(access))} : std::nullopt);
  share_room();
  is_in_use_ = total || !limited_.empty();
}

result<void> quota_registry::check(const access_command& command, const access_registry& access,
                                   const node_context& node) const {
  if (const auto* limit = std::get_if<put_vhost_limit>(&command)) {
    const auto number = quota_number(limit->value);
    if (!number || !access.find_vhost(limit->vhost)) return {};
    if (limit->name == "quota-bytes") return check_size(limit->vhost, *number, room_for_messages(node, true));
    const auto sum = sum_of_rates(access, limit->vhost) + *number;
    if (limit->name == "quota-rate" && sum > sum_of_rates(access))
      return check_rates(sum, total_rate_of(access));
  }
  const auto* parameter = std::get_if<put_parameter>(&command);
  if (parameter == nullptr || parameter->vhost || parameter->name != total_rate_parameter ||
      !parameter->value)
    return {};
  const auto total = whole_number(*parameter->value);
  if (!total) return refused(std::string{total_rate_parameter} + " must be an integer: publishes per second");
  return check_rates(sum_of_rates(access), quota_number(total));
}

result<void> quota_registry::check_size(const std::string& vhost, std::uint64_t size,
                                        std::uint64_t room) const {
  const std::lock_guard guard{mutex_};
  const auto found = accounts_.find(vhost);
  if (found == accounts_.end() || !keeps_queues_) return {};
  const auto& account = *found->second;
  const auto before = room_kept_for(quota_number(account.size_max.load()).value_or(0), account.used());
  const auto wanted = room_kept_for(size, account.used());
  const auto kept = kept_now();
  const auto at_hand = room - std::min(room, kept - std::min(kept, before));
  if (wanted <= std::max(before, at_hand)) return {};
  return refused("this quota needs " + rounded_size(wanted) + " of the disk, which has " +
                 rounded_size(at_hand) + " for it: choose at most " +
                 rounded_size(account.used() + at_hand / quota_disk_factor) + ", or lower another quota");
}

// --- publishers ---------------------------------------------------------------------------------------------------

std::optional<quota_wait> quota_registry::admit(quota_account& of, quota_turn* turn, std::uint64_t in_flight,
                                                time now) {
  if (const auto wait = wait_for_size(of, in_flight)) return wait;
  auto& line = line_of(of);
  const auto rate = line.rate.load(std::memory_order_relaxed);
  if (rate < 0) return std::nullopt;
  if (rate == 0) return quota_wait{wait_reason::no_rate, room_look_interval};
  const bool has_turn = turn != nullptr && turn->rate == rate;
  const auto at = has_turn ? turn->at : enter_line(line, rate, 1, now, /*only_now=*/turn == nullptr);
  if (turn != nullptr) *turn = at > now ? quota_turn{rate, at} : quota_turn{};
  if (at > now) return quota_wait{wait_reason::rate, std::clamp(at - now, turn_wait_min, turn_wait_max)};
  line.taken.fetch_add(1, std::memory_order_relaxed);
  return std::nullopt;
}

std::optional<quota_wait> quota_registry::blocking_wait(quota_account& of) noexcept {
  if (!is_in_use()) return std::nullopt;
  if (const auto wait = wait_for_size(of, 0); wait && wait->blocks()) return wait;
  if (rate_of(of) == 0) return quota_wait{wait_reason::no_rate, room_look_interval};
  return std::nullopt;
}

quota_registry::time quota_registry::charge(quota_account& of, std::uint64_t count, time now) noexcept {
  auto& line = line_of(of);
  const auto rate = line.rate.load(std::memory_order_relaxed);
  if (rate <= 0) return time{0};
  enter_line(line, rate, count, now);
  line.taken.fetch_add(count, std::memory_order_relaxed);
  return std::max(line.next.load(std::memory_order_relaxed) - now, time{0});
}

std::optional<quota_wait> quota_registry::wait_for_size(const quota_account& of,
                                                        std::uint64_t in_flight) const noexcept {
  const auto size_max = quota_number(of.size_max.load(std::memory_order_relaxed));
  if (!size_max) {
    if (allowance_.load(std::memory_order_relaxed) > 0) return std::nullopt;
    return quota_wait{has_no_room_ ? wait_reason::kept_room : wait_reason::little_room, room_look_interval};
  }
  const auto used = of.used();
  if (used + in_flight < *size_max) return std::nullopt;
  return quota_wait{used >= *size_max ? wait_reason::own_size : wait_reason::little_room, room_look_interval};
}

rate_line& quota_registry::line_of(quota_account& account) noexcept {
  return account.publishes.rate.load(std::memory_order_relaxed) < 0 ? shared_ : account.publishes;
}

void quota_registry::count(const quota_account& of, std::uint64_t message_count,
                           std::uint64_t body_size) noexcept {
  if (of.size_max.load(std::memory_order_relaxed) >= 0) return;
  const auto size = static_cast<std::int64_t>(message_count * quota_message_cost + body_size);
  allowance_.fetch_sub(size, std::memory_order_relaxed);
}

// --- the disk and the other nodes ---------------------------------------------------------------------------------

void quota_registry::look_at_disk(const node_context& node) {
  constexpr std::uint64_t plenty = std::uint64_t{4} << 30;
  std::unique_lock lock{mutex_};
  const auto kept = kept_now();
  lock.unlock();
  const auto room = room_for_messages(node, false);
  on_room(kept == 0 || room > kept + plenty ? room : room_for_messages(node, true));
}

void quota_registry::on_room(std::uint64_t room) {
  const std::lock_guard guard{mutex_};
  room_ = room;
  share_room();
}

std::uint64_t quota_registry::kept_now() const {
  std::uint64_t sum = 0;
  for (const auto& [name, account] : limited_)
    sum += room_kept_for(quota_number(account->size_max.load()).value_or(0), account->used());
  return keeps_queues_ ? sum : 0;
}

std::optional<std::uint64_t> quota_registry::spare_now() const {
  const auto kept = kept_now();
  if (kept == 0 || !room_) return std::nullopt;
  return *room_ - std::min(*room_, kept);
}

// Every node may get a replica of what is published at any node, so the tightest disk counts, and the nodes divide it.
void quota_registry::share_room() {
  const auto spare = std::min(spare_now().value_or(INT64_MAX), spare_elsewhere_.value_or(INT64_MAX));
  has_no_room_ = spare < spare_room_min;
  allowance_ = has_no_room_ ? 0 : static_cast<std::int64_t>(spare / quota_disk_factor / (other_count_ + 1));
}

quota_report quota_registry::report() const {
  quota_report out{.shared_published = shared_.taken};
  const std::lock_guard guard{mutex_};
  for (const auto& [name, account] : limited_) {
    if (account->size_max >= 0) out.stored[name] = static_cast<std::uint64_t>(account->stored.load());
    if (account->publishes.rate >= 0) out.published[name] = account->publishes.taken;
  }
  out.spare_room = spare_now();
  return out;
}

void quota_registry::on_reports(std::span<const quota_report* const> others, bool keeps_queues) {
  const std::lock_guard guard{mutex_};
  for (const auto& [name, account] : limited_) {
    std::uint64_t sum = 0;
    for (const auto* other : others) {
      if (const auto found = other->stored.find(name); found != other->stored.end()) sum += found->second;
    }
    account->stored_elsewhere = sum;
  }
  spare_elsewhere_.reset();
  for (const auto* other : others) {
    if (other->spare_room)
      spare_elsewhere_ = std::min(*other->spare_room, spare_elsewhere_.value_or(INT64_MAX));
  }
  other_count_ = others.size();
  keeps_queues_ = keeps_queues;
  // A new allowance waits for the next look at the disk, unless there is none to be had.
  if (spare_elsewhere_ && *spare_elsewhere_ < spare_room_min) share_room();
}

void quota_registry::on_published(const quota_report& before, const quota_report& after, time now) {
  count_turns_elsewhere(shared_, before.shared_published, after.shared_published, now);
  const std::lock_guard guard{mutex_};
  for (const auto& [name, count] : after.published) {
    const auto known = before.published.find(name);
    const auto account = limited_.find(name);
    if (known != before.published.end() && account != limited_.end())
      count_turns_elsewhere(account->second->publishes, known->second, count, now);
  }
}

// --- operators ----------------------------------------------------------------------------------------------------

void quota_registry::find_problems(std::vector<problem>& out) const {
  const std::lock_guard guard{mutex_};
  if (has_no_room_) {
    out.push_back({problem_kind::quota, "/",
                   "publishers without quota-bytes are blocked: the remaining disk space is reserved for "
                   "those with one"});
  }
  if (shared_.rate == 0) {
    out.push_back({problem_kind::quota, "/",
                   "publishers without quota-rate are blocked: other virtual hosts use all of " +
                       std::string{total_rate_parameter}});
  }
  for (const auto& [name, account] : limited_) {
    const auto size_max = quota_number(account->size_max.load());
    if (!size_max || account->used() < *size_max) continue;
    out.push_back({problem_kind::quota, "/vhosts/" + path_part(name),
                   "publishers of virtual host " + in_quotes(name) + " are blocked: its messages use " +
                       rounded_size(account->used()) + ", and its quota-bytes is " +
                       rounded_size(*size_max)});
  }
}

void quota_registry::add_metrics(metrics_text& out) const {
  const std::lock_guard guard{mutex_};
  out.gauge("posthorn_quota_kept_bytes", "Disk space reserved for the unused part of all quotas.",
            kept_now());
  const auto add = [&](const char* family, const char* type, const char* help, const auto& figure_of) {
    if (limited_.empty()) return;
    out.begin(family, type, help);
    for (const auto& [name, account] : limited_) {
      if (const std::int64_t figure = figure_of(*account); figure >= 0)
        out.add(static_cast<std::uint64_t>(figure), {{"vhost", name}});
    }
  };
  add("posthorn_quota_bytes", "gauge", "Storage quota of a virtual host, in bytes.",
      [](const quota_account& one) { return one.size_max.load(); });
  add("posthorn_quota_used_bytes", "gauge", "Bytes used by the messages of a virtual host, on all nodes.",
      [](const quota_account& one) { return one.size_max < 0 ? -1 : static_cast<std::int64_t>(one.used()); });
  add("posthorn_quota_rate", "gauge", "Publish rate quota of a virtual host, in messages per second.",
      [](const quota_account& one) { return one.publishes.rate.load(); });
  add("posthorn_quota_publishes_total", "counter",
      "Publishes on this node that counted against the rate quota.", [](const quota_account& one) {
        return one.publishes.rate < 0 ? -1 : static_cast<std::int64_t>(one.publishes.taken.load());
      });
}

}  // namespace posthorn

#include "management/live/live_tree.hpp"

#include "base/json_text.hpp"
#include "management/api/core/internal_access.hpp"
#include "management/api/monitoring/actor_json.hpp"

#include <boost/json/object.hpp>

#include <algorithm>
#include <array>
#include <utility>

namespace posthorn::http {
namespace {

constexpr std::uint8_t cell_running = 2, cell_backing_off = 3, cell_failed = 6;
constexpr std::uint8_t cell_state_bits = 7, cell_ember = 0x40, cell_nobody = 0x80;
constexpr std::int64_t ember_time = 60'000;

constexpr std::array<std::string_view, 8> cell_states{"waiting",  "starting", "running", "backing_off",
                                                      "stopping", "stopped",  "failed",  "asleep"};

std::uint8_t class_of_figure(std::uint64_t figure) noexcept {
  std::uint8_t out = 0;
  for (std::uint64_t bound = 1; out < 4 && figure >= bound; bound *= 10) ++out;
  return out;
}

// The worst first: failed, backing off, failed lately, then who has more to do.
unsigned badness_of(std::uint8_t octet) noexcept {
  if ((octet & cell_nobody) != 0) return 0;
  const auto state = octet & cell_state_bits;
  const unsigned figure = (octet >> 3U) & 7U;
  const unsigned base = state == cell_failed        ? 0x300
                        : state == cell_backing_off ? 0x200
                        : (octet & cell_ember) != 0 ? 0x100
                                                    : 0;
  return base + (figure << 4U) + (state == cell_running ? 2 : 1);
}

std::string path_below(const std::string& path, std::string_view name) {
  return (path == "/" ? path : path + '/') + std::string{name};
}

std::pair<std::string, std::string> parent_and_name(const std::string& path) {
  const auto slash = path.rfind('/');
  if (slash == std::string::npos) return {"", path};
  return {slash == 0 ? "/" : path.substr(0, slash), path.substr(slash + 1)};
}

}  // namespace

std::uint8_t cell_of(const live_child& child, std::uint64_t figure, bool is_unable,
                     std::int64_t now) noexcept {
  const auto state = is_unable && child.state == cell_running ? cell_backing_off : child.state;
  const bool is_ember = child.failed_at != 0 && now - child.failed_at < ember_time;
  return static_cast<std::uint8_t>((state & cell_state_bits) | (class_of_figure(figure) << 3U) |
                                   (is_ember ? cell_ember : 0));
}

std::vector<std::uint8_t> merged_cells(const std::vector<std::uint8_t>& octets, std::size_t count) {
  if (count <= 1) return octets;
  std::vector<std::uint8_t> out;
  out.reserve(octets.size() / count + 1);
  for (std::size_t first = 0; first < octets.size(); first += count) {
    const auto begin = octets.begin() + static_cast<std::ptrdiff_t>(first);
    const auto end = octets.begin() + static_cast<std::ptrdiff_t>(std::min(first + count, octets.size()));
    out.push_back(*std::max_element(
        begin, end, [](std::uint8_t a, std::uint8_t b) { return badness_of(a) < badness_of(b); }));
  }
  return out;
}

live_tree::live_tree(const live_view& node, const actor_tree_view& actors, std::string path,
                     live_figure figure, std::size_t cells_max, bool hides_outboxes)
    : node_{node},
      actors_{actors},
      path_{std::move(path)},
      figure_{figure},
      cells_max_{cells_max},
      hides_outboxes_{hides_outboxes} {}

std::uint64_t live_tree::figure_of(const live_child& child, group& in, double seconds) const {
  if (figure_ == live_figure::waiting) return child.waiting;
  if (figure_ == live_figure::restarts) return child.restarts;
  if (child.slot >= in.handled_before.size()) in.handled_before.resize(child.slot + 1, child.handled);
  const auto before = std::exchange(in.handled_before[child.slot], child.handled);
  if (child.handled <= before || seconds <= 0) return 0;
  return static_cast<std::uint64_t>(static_cast<double>(child.handled - before) / seconds + 0.5);
}

result<void> live_tree::look_at_group(group& one, std::int64_t now, const std::set<std::string>& unable) {
  const auto path = one.what.path;
  const double seconds = one.looked_at == 0 ? 0 : static_cast<double>(now - one.looked_at) / 1000;
  one.looked_at = now;
  one.has_news = false;
  one.waiting = one.handled = 0;
  one.named.clear();
  one.down.clear();
  one.groups.clear();
  std::vector<std::uint8_t> octets;
  std::size_t hidden = 0;
  const auto seen = node_.look(path, few, [&](const live_child& child) {
    if (child.slot >= octets.size()) octets.resize(child.slot + 1, cell_nobody);
    const bool is_down = child.state == cell_failed || child.state == cell_backing_off;
    if (hides_outboxes_ && child.is_outbox && !is_down) {
      ++hidden;
      return;
    }
    octets[child.slot] = cell_of(child, figure_of(child, one, seconds), false, now);
    one.waiting += child.waiting;
    one.handled += child.handled;
    if (child.is_supervisor)
      one.groups.push_back(child);
    else if (!child.name.empty() && one.named.size() < few)
      one.named.emplace(child.slot, child.name);
    if (is_down) one.down.insert(child.name);
  });
  if (!seen) return seen.error();
  one.what = *seen;
  one.what.children -= std::min(hidden, one.what.children);
  if (one.what.children > few) one.named.clear();  // those that have failed
  one.octets = std::move(octets);
  // Those that run, and cannot get on. They are few, and stand next to each other.
  const auto prefix = path_below(path, "");
  for (auto at = unable.lower_bound(prefix); at != unable.end() && at->starts_with(prefix); ++at) {
    const auto name = at->substr(prefix.size());
    if (name.find('/') != std::string::npos) continue;
    const auto failure = node_.find_failure(*at);
    if (!failure) continue;
    one.down.insert(name);
    if (failure->slot >= one.octets.size()) continue;
    auto& octet = one.octets[failure->slot];
    if ((octet & cell_state_bits) == cell_running) octet = (octet & ~cell_state_bits) | cell_backing_off;
  }
  return {};
}

void live_tree::look_below(const std::string& path, std::optional<std::uint32_t> parent,
                           const live_child& own, std::int64_t now, const std::set<std::string>& unable,
                           std::vector<std::string>& order) {
  const auto [place, is_new] = groups_.try_emplace(path);
  auto& one = place->second;
  one.what.path = path;
  if (is_new) one.number = ++last_number_;
  one.parent = parent;
  one.own = own;
  // Scanning 50,000 actors every second took 7 % of a core. `look_at` shows their failures in between.
  constexpr std::size_t busy_pause_max = 3500;
  const auto calm_pause = one.octets.size() / calm_slots_per_ms;
  const auto pause = one.has_news || !one.down.empty() ? std::min(calm_pause, busy_pause_max) : calm_pause;
  const bool can_wait = one.octets.size() > quick_max && now >= one.looked_at &&
                        static_cast<std::size_t>(now - one.looked_at) < pause;
  if (!can_wait && !look_at_group(one, now, unable)) return;  // it has just gone
  order.push_back(path);
  const auto number = one.number;
  const auto groups = one.groups;  // the map may move the group
  for (const auto& child : groups)
    look_below(path_below(path, child.name), number, child, now, unable, order);
}

result<void> live_tree::look(std::int64_t now, const std::set<std::string>& unable) {
  std::vector<std::string> order;
  live_child top;
  top.state = cell_running;
  look_below(path_, std::nullopt, top, now, unable, order);
  if (order.empty()) return error{errc::unreachable, "there is no supervisor " + path_};
  if (order.size() < groups_.size()) {
    const std::set<std::string_view> present{order.begin(), order.end()};
    std::erase_if(groups_, [&](const auto& known) { return !present.contains(known.first); });
  }
  order_ = std::move(order);
  note_change(now);
  return {};
}

// The number grows with the time, so that no later tree has it again.
void live_tree::note_change(std::int64_t now) {
  changes_ = std::max(changes_ + 1, static_cast<std::uint64_t>(std::max<std::int64_t>(now, 0)) << 4U);
  picture_ = nullptr;
}

void live_tree::look_at(const std::set<std::string>& changed, std::int64_t now,
                        const std::set<std::string>& unable) {
  std::set<std::string> parents;
  for (const auto& path : changed) {
    auto parent = parent_and_name(path).first;
    if (groups_.contains(parent)) parents.insert(std::move(parent));
  }
  for (const auto& path : parents) {
    auto& one = groups_.at(path);
    if (one.octets.size() <= quick_max) {
      (void)look_at_group(one, now, unable);  // one that has gone is forgotten at the next look
      note_change(now);
      continue;
    }
    one.has_news = true;
    // In a large group only those who fail are looked at: the rest can wait for the next scan.
    const auto prefix = path_below(path, "");
    for (auto at = changed.lower_bound(prefix); at != changed.end() && at->starts_with(prefix); ++at) {
      const auto name = at->substr(prefix.size());
      const auto failure = name.find('/') == std::string::npos ? node_.find_failure(*at) : std::nullopt;
      if (!failure) {
        if (one.down.erase(name) != 0) note_change(now);
        continue;
      }
      // An actor may fail on its first message, before a scan has seen it.
      if (failure->slot >= one.octets.size()) one.octets.resize(failure->slot + 1, cell_nobody);
      one.down.insert(name);
      const auto state = failure->state == "failed" ? cell_failed : cell_backing_off;
      auto& octet = one.octets[failure->slot];
      octet = static_cast<std::uint8_t>((octet & ~(cell_state_bits | cell_nobody)) | state | cell_ember);
      note_change(now);
    }
  }
}

std::vector<std::string> live_tree::down() const {
  std::vector<std::string> out;
  for (const auto& path : order_) {
    for (const auto& name : groups_.at(path).down) out.push_back(path_below(path, name));
  }
  return out;
}

std::string live_tree::row_of(const group& one, std::size_t& singles) const {
  boost::json::object out;
  out["parent"] = nullptr;
  out["slot"] = nullptr;
  if (one.parent) {
    out["parent"] = *one.parent;
    out["slot"] = one.own.slot;
  }
  out["path"] = json_of_text(one.what.path);
  out["kind"] = "supervisor";
  out["strategy"] = json_of_text(one.what.strategy);
  out["state"] = json_of_text(cell_states[one.own.state & cell_state_bits]);
  out["slots"] = one.what.slots;
  out["children"] = one.what.children;
  out["restarts_left"] = one.what.restarts_left;
  out["restarts_of"] = one.what.restarts_of;
  out["period_ms"] = one.what.period.count();
  out["waiting"] = one.waiting;
  out["handled"] = one.handled;
  out["broken"] = one.down.size();
  // All viewers share this row, so it does not name internal actors.
  if (one.what.children <= few && singles < singles_max && !is_internal_path(one.what.path)) {
    boost::json::object rows;
    for (const auto& [slot, name] : one.named) {
      const auto its = actors_.show_actor(path_below(one.what.path, name));
      if (!its) continue;
      rows[std::to_string(slot)] = actor_as_json(*its);
      ++singles;
    }
    out["singles"] = std::move(rows);
  }
  return json_text(out);
}

std::optional<std::uint32_t> live_tree::number_of(const std::string& path) const {
  const auto found = groups_.find(path);
  return found == groups_.end() ? std::nullopt : std::optional{found->second.number};
}

std::size_t live_tree::in_cell() const {
  std::size_t slots = 0;
  for (const auto& path : order_) slots += groups_.at(path).octets.size();
  return std::max<std::size_t>(1, (slots + cells_max_ - 1) / cells_max_);
}

std::shared_ptr<const live_snapshot> live_tree::picture() {
  if (picture_) return picture_;
  auto out = std::make_shared<live_snapshot>();
  out->version = changes_;
  out->is_ordered = true;
  std::size_t singles = 0;
  const auto share = in_cell();
  for (const auto& path : order_) {
    const auto& one = groups_.at(path);
    out->rows.push_back({std::to_string(one.number), row_of(one, singles)});
    out->groups.push_back({one.number, merged_cells(one.octets, share)});
  }
  out->around = "\"in_cell\":" + std::to_string(share);
  picture_ = std::move(out);
  return picture_;
}

}  // namespace posthorn::http

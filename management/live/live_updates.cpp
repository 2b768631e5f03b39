#include "management/live/live_updates.hpp"

#include "base/json_text.hpp"

#include <algorithm>
#include <functional>
#include <string_view>
#include <unordered_set>
#include <utility>

namespace posthorn::http {
namespace {

std::size_t live_hash(std::string_view text) { return std::hash<std::string_view>{}(text); }

std::string live_quoted(std::string_view text) { return json_text(boost::json::value(json_of_text(text))); }

void add_number(std::string& to, std::uint32_t number) {
  for (unsigned shift = 0; shift < 32; shift += 8) to += static_cast<char>((number >> shift) & 0xFFU);
}

std::string list_of_keys(const live_snapshot& of) {
  std::string out = "[";
  for (const auto& row : of.rows) {
    if (out.size() > 1) out += ',';
    out += live_quoted(row.key);
  }
  return out + ']';
}

}  // namespace

void live_updates::on_got(std::uint32_t seq) noexcept {
  if (seq > got_ && seq <= seq_) got_ = seq;
}

void live_updates::begin_anew() {
  is_new_ = true;
  got_ = seq_;
  version_ = 0;
  rows_.clear();
  groups_.clear();
}

std::vector<live_frame> live_updates::tell(const live_snapshot& now, std::int64_t at) {
  if (!may_tell()) return {};
  if (!is_new_ && now.version != 0 && now.version == version_) return {};
  version_ = now.version;
  std::vector<live_frame> out;
  ++seq_;
  auto text = text_of(now, at, is_new_);
  for (const auto& group : now.groups) add_cells(group, out);
  if (groups_.size() > now.groups.size()) {
    std::unordered_set<std::uint32_t> present;
    for (const auto& group : now.groups) present.insert(group.group);
    std::erase_if(groups_, [&](const auto& known) { return !present.contains(known.first); });
  }
  if (text.empty() && out.empty()) {
    --seq_;
    return {};
  }
  is_new_ = false;
  if (!text.empty()) out.insert(out.begin(), {false, std::move(text)});
  return out;
}

// Empty: no row has changed.
std::string live_updates::text_of(const live_snapshot& now, std::int64_t at, bool is_whole) {
  std::string rows, gone;
  const auto add = [](std::string& to, std::string_view key, std::string_view value) {
    if (!to.empty()) to += ',';
    to += live_quoted(key);
    if (!value.empty()) (to += ':') += value;
  };
  std::unordered_map<std::string, std::size_t> known;
  known.reserve(now.rows.size());
  for (const auto& row : now.rows) {
    const auto hash = live_hash(row.text);
    const auto before = rows_.find(row.key);
    if (is_whole || before == rows_.end() || before->second != hash) {
      if (now.is_object)
        rows = row.text;
      else
        add(rows, row.key, row.text);
    }
    known.emplace(row.key, hash);
  }
  for (const auto& [key, hash] : rows_) {
    if (!known.contains(key)) add(gone, key, {});
  }
  rows_ = std::move(known);
  std::string out =
      "{\"id\":" + std::to_string(id_) + ",\"seq\":" + std::to_string(seq_) + ",\"at\":" + std::to_string(at);
  const auto empty = out.size();
  if (is_whole || !rows.empty()) {
    out += is_whole ? ",\"all\":" : ",\"set\":";
    out += now.is_object && !rows.empty() ? rows : '{' + rows + '}';
  }
  if (!gone.empty()) out += ",\"gone\":[" + gone + ']';
  if (now.is_ordered) {
    auto order = list_of_keys(now);
    const auto hash = live_hash(order);
    if (std::exchange(order_, hash) != hash || is_whole) out += ",\"order\":" + order;
  }
  if (const auto hash = live_hash(now.around); std::exchange(around_, hash) != hash || is_whole) {
    if (!now.around.empty()) out += ',' + now.around;
  }
  return out.size() == empty ? std::string{} : out + '}';
}

live_frame live_updates::cell_frame(std::uint8_t kind, std::uint32_t group) const {
  live_frame out{true, std::string(1, static_cast<char>(kind)) + std::string(3, '\0')};
  add_number(out.octets, id_);
  add_number(out.octets, seq_);
  add_number(out.octets, group);
  return out;
}

void live_updates::add_cells(const live_snapshot::cells& now, std::vector<live_frame>& to) {
  const auto [place, is_new] = groups_.try_emplace(now.group);
  auto& known = place->second;
  const auto& octets = now.octets;
  if (!is_new && known == octets) return;
  std::vector<std::uint32_t> changes;
  const bool may_differ = !is_new && known.size() == octets.size();
  for (std::size_t slot = 0; may_differ && slot < octets.size(); ++slot) {
    if (known[slot] == octets[slot]) continue;
    changes.push_back(static_cast<std::uint32_t>(slot << 8U) | octets[slot]);
    if (4 * changes.size() >= octets.size()) break;
  }
  if (may_differ && 4 * changes.size() < octets.size()) {
    auto& frame = to.emplace_back(cell_frame(2, now.group));
    for (const auto change : changes) add_number(frame.octets, change);
  } else {
    auto& frame = to.emplace_back(cell_frame(1, now.group));
    frame.octets.append(octets.begin(), octets.end());
  }
  known = octets;
}

}  // namespace posthorn::http

#include "management/live/live_mirror.hpp"

#include "base/json_text.hpp"
#include "management/views/json_body.hpp"

#include <memory>
#include <utility>

namespace posthorn::http {
namespace {

// docs/internals/dashboard-socket.md describes the head of a binary frame.
constexpr std::size_t word_size = 4, cell_head_size = 16;
constexpr char cells_whole = 1, cells_changed = 2;

std::uint32_t word_at(std::string_view bytes, std::size_t at) {
  std::uint32_t out = 0;
  for (std::size_t index = word_size; index-- > 0;)
    out = out << 8U | static_cast<std::uint8_t>(bytes[at + index]);
  return out;
}

std::uint32_t word_in(const boost::json::object& from, std::string_view name) {
  const auto* const found = from.if_contains(name);
  return found != nullptr && found->is_int64() ? static_cast<std::uint32_t>(found->get_int64()) : 0;
}

std::vector<std::string> keys_in(const boost::json::array& list) {
  std::vector<std::string> out;
  for (const auto& key : list) {
    if (key.is_string()) out.emplace_back(key.get_string());
  }
  return out;
}

}  // namespace

void pack_frame(std::string& body, const live_frame& frame) {
  for (unsigned shift = 0; shift < 32; shift += 8)
    body += static_cast<char>((frame.octets.size() >> shift) & 0xFFU);
  body += frame.octets;
}

result<void> live_mirror::apply(std::string_view body, const std::map<std::uint32_t, live_mirror*>& mirrors) {
  while (!body.empty()) {
    if (body.size() < word_size || body.size() - word_size < word_at(body, 0))
      return refused("a frame is incomplete");
    const auto frame = body.substr(word_size, word_at(body, 0));
    body.remove_prefix(word_size + frame.size());
    if (frame.starts_with('{')) {
      const auto parsed = json_value(frame);
      if (!parsed) return parsed.error();
      if (const auto to = mirrors.find(word_in(parsed->get_object(), "id")); to != mirrors.end())
        to->second->apply_rows(parsed->get_object());
      continue;
    }
    if (frame.size() < cell_head_size) return refused("a frame of cells is incomplete");
    const auto to = mirrors.find(word_at(frame, word_size));
    if (to == mirrors.end()) continue;
    if (auto applied = to->second->apply_cells(frame); !applied) return applied;
  }
  return {};
}

void live_mirror::apply_rows(const boost::json::object& frame) {
  if (const auto* const fault = frame.if_contains("error"); fault != nullptr && fault->is_object()) {
    return fail(word_in(fault->get_object(), "status"), text_in(fault->get_object(), "reason").value_or(""));
  }
  if (frame.contains("all")) *this = live_mirror{is_object_};
  seq_ = word_in(frame, "seq");
  has_changed_ = true;
  for (const auto& member : frame) {
    const std::string_view name = member.key();
    const auto& value = member.value();
    if ((name == "all" || name == "set") && is_object_) {
      rows_[""] = json_text(value);
    } else if ((name == "all" || name == "set") && value.is_object()) {
      for (const auto& row : value.get_object()) rows_[std::string{row.key()}] = json_text(row.value());
    } else if (name == "gone" && value.is_array()) {
      for (const auto& key : keys_in(value.get_array())) rows_.erase(key);
    } else if (name == "order" && value.is_array()) {
      order_ = keys_in(value.get_array());
    } else if (name != "id" && name != "seq" && name != "at") {
      around_[name] = value;
    }
  }
  // The key of a group's row is its number.
  std::erase_if(groups_, [this](const auto& known) { return !rows_.contains(std::to_string(known.first)); });
}

result<void> live_mirror::apply_cells(std::string_view frame) {
  seq_ = word_at(frame, 2 * word_size);
  has_changed_ = true;
  auto& cells = groups_[word_at(frame, 3 * word_size)];
  const auto rest = frame.substr(cell_head_size);
  if (frame.front() == cells_whole) {
    cells.assign(rest.begin(), rest.end());
    return {};
  }
  if (frame.front() != cells_changed || rest.size() % word_size != 0)
    return refused("a frame of cells is invalid");
  for (std::size_t at = 0; at < rest.size(); at += word_size) {
    const auto change = word_at(rest, at);
    if (change >> 8U >= cells.size()) return refused("a changed cell does not exist");
    cells[change >> 8U] = static_cast<std::uint8_t>(change & 0xFFU);
  }
  return {};
}

void live_mirror::fail(unsigned status, std::string reason) {
  *this = live_mirror{is_object_};
  outcome_ = live_fault{0, status, std::move(reason)};
}

live_outcome live_mirror::outcome(std::uint64_t& last_version) {
  if (!std::exchange(has_changed_, false)) return outcome_;
  auto out = std::make_shared<live_snapshot>();
  out->is_object = is_object_;
  out->is_ordered = order_.has_value();
  out->version = ++last_version;
  if (order_) {
    for (const auto& key : *order_) {
      if (const auto row = rows_.find(key); row != rows_.end()) out->rows.push_back({key, row->second});
    }
  } else {
    for (const auto& [key, text] : rows_) out->rows.push_back({key, text});
  }
  const auto around = json_text(around_);
  out->around = around.substr(1, around.size() - 2);
  for (const auto& [group, cells] : groups_) out->groups.push_back({group, cells});
  outcome_ = std::shared_ptr<const live_snapshot>{std::move(out)};
  return outcome_;
}

std::optional<std::uint32_t> live_mirror::take_seq() noexcept { return std::exchange(seq_, std::nullopt); }

}  // namespace posthorn::http

#include "persist/tables/encrypted_map.hpp"

#include "base/result.hpp"
#include "persist/lmdb/keys.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

namespace posthorn {

namespace {

// The type of an entry is one of these two, or the level of a node other than the root.
constexpr std::uint8_t map_value_type = 255, map_root_type = 254;
// With this size, a node needs no page of its own in LMDB.
constexpr std::size_t map_node_size_max = 1400;

}  // namespace

// A leaf has the level 0, and lists keys of the map. Any other node lists the lower bounds of its children. A
// child is found by its level and its bound. No empty node is stored.
struct encrypted_map::node {
  std::string stored_at;
  std::uint8_t level = 0;
  std::vector<std::string> keys{};  // sorted

  [[nodiscard]] std::size_t size() const {
    std::size_t out = 1;
    for (const auto& key : keys) out += sizeof(std::uint16_t) + key.size();
    return out;
  }

  void store(const writer& write) const {
    if (keys.empty()) return write(stored_at, std::nullopt);
    std::string out(1, static_cast<char>(level));
    for (const auto& key : keys) {
      big_endian::append(out, static_cast<std::uint16_t>(key.size()));
      out += key;
    }
    const auto bytes = as_key(out);
    write(stored_at, value{bytes.begin(), bytes.end()});
  }
};

std::string_view encrypted_map::prefix_of(std::string_view key) noexcept {
  const auto end = key.starts_with(actor_entry::map_tag) ? key.find('\0') : key.npos;
  return end == key.npos ? std::string_view{} : key.substr(0, end + 1);
}

std::string encrypted_map::stored_prefix(std::string_view prefix) {
  expects(prefix.size() == 1 || prefix == prefix_of(prefix), "a prefix names one map or all");
  return actor_entry::encrypted_map_tag + std::string{prefix.substr(1)};
}

encrypted_map::encrypted_map(data_key_ptr key, std::string_view path, std::string_view prefix, reader read)
    : key_{std::move(key)}, path_{path}, prefix_{prefix}, read_{std::move(read)} {}

std::string encrypted_map::entry_key(std::uint8_t type, std::string_view name) const {
  const auto input = (path_ + '\0' + prefix_ + static_cast<char>(type)).append(name);
  const auto hash = key_->hash(content_kind::map_key, input);
  return stored_prefix(prefix_).append(as_text(std::as_bytes(std::span{hash})));
}

encrypted_map::node encrypted_map::load(std::string key) const {
  const auto stored = read_(key);
  node out{std::move(key)};
  if (!stored || stored->empty()) return out;
  out.level = std::to_integer<std::uint8_t>(stored->front());
  for (auto rest = std::span{*stored}.subspan(1); !rest.empty();) {
    constexpr auto size_size = sizeof(std::uint16_t);
    expects(rest.size() >= size_size, "a node of a map has the size of each key");
    const std::size_t size = big_endian::load<std::uint16_t>(rest.data());
    expects(rest.size() >= size_size + size, "a node of a map has whole keys");
    out.keys.emplace_back(as_text(rest.subspan(size_size, size)));
    rest = rest.subspan(size_size + size);
  }
  return out;
}

encrypted_map::node encrypted_map::child(const node& parent, std::string_view bound) const {
  const auto level = static_cast<std::uint8_t>(parent.level - 1);
  auto out = load(entry_key(level, bound));
  out.level = level;
  return out;
}

bool encrypted_map::is_empty() const { return !read_(entry_key(map_root_type, "")); }

std::optional<encrypted_map::value> encrypted_map::get(std::string_view key) const {
  return read_(entry_key(map_value_type, key.substr(prefix_.size())));
}

// Returns false once `take` has returned false.
bool encrypted_map::list(const node& in, std::string_view from,
                         const std::function<bool(const std::string&)>& take) const {
  if (in.level == 0)
    return std::all_of(std::lower_bound(in.keys.begin(), in.keys.end(), from), in.keys.end(), take);
  auto at = std::upper_bound(in.keys.begin(), in.keys.end(), from);
  if (at != in.keys.begin()) --at;
  return std::all_of(at, in.keys.end(),
                     [&](const std::string& bound) { return list(child(in, bound), from, take); });
}

std::vector<actor_entry> encrypted_map::page(std::string_view prefix, std::string_view from,
                                             std::size_t count_max, std::vector<actor_entry> others) const {
  const auto first = std::max(prefix, from);
  if (!first.starts_with(prefix)) return others;
  std::vector<actor_entry> out;
  auto other = others.begin();
  const auto take = [&](const std::string& name) {
    auto key = prefix_ + name;
    if (!key.starts_with(prefix)) return false;
    while (other != others.end() && other->key < key && out.size() < count_max)
      out.push_back(std::move(*other++));
    // A reader outside of the actor may find a key whose value has just been erased.
    if (auto found = out.size() < count_max ? get(key) : std::nullopt)
      out.push_back({std::move(key), std::move(*found)});
    return out.size() < count_max;
  };
  (void)list(load(entry_key(map_root_type, "")), first.substr(prefix_.size()), take);
  while (other != others.end() && out.size() < count_max) out.push_back(std::move(*other++));
  return out;
}

// Returns true if `in` has changed. The caller then stores it. `bound` is its lower bound.
bool encrypted_map::insert(node& in, const std::string& bound, const std::string& key,
                           const writer& write) const {
  auto after = std::upper_bound(in.keys.begin(), in.keys.end(), key);
  const bool is_first = after == in.keys.begin();
  if (in.level == 0) {
    if (!is_first && *std::prev(after) == key) return false;
    in.keys.insert(after, key);
    return true;
  }
  // The first child was erased when it became empty.
  if (is_first) after = std::next(in.keys.insert(after, bound));
  auto below = child(in, *std::prev(after));
  const auto split =
      insert(below, *std::prev(after), key, write) ? store_or_split(below, write) : std::nullopt;
  if (split) in.keys.insert(after, *split);
  return is_first || split;
}

// If the node is too large, its upper half becomes a new node, whose bound is returned.
std::optional<std::string> encrypted_map::store_or_split(node& full, const writer& write) const {
  std::optional<std::string> out;
  if (full.size() > map_node_size_max) {
    const auto half = full.keys.begin() + std::ssize(full.keys) / 2;
    out = *half;
    node{entry_key(full.level, *half), full.level, {half, full.keys.end()}}.store(write);
    full.keys.erase(half, full.keys.end());
  }
  full.store(write);
  return out;
}

void encrypted_map::erase(node& in, const std::string& key, const writer& write) const {
  const auto after = std::upper_bound(in.keys.begin(), in.keys.end(), key);
  if (after == in.keys.begin()) return;
  const auto at = std::prev(after);
  if (in.level == 0) {
    if (*at != key) return;
  } else {
    auto below = child(in, *at);
    erase(below, key, write);
    if (!below.keys.empty()) return;
  }
  in.keys.erase(at);
  in.store(write);
}

void encrypted_map::set(std::string_view key, std::optional<value> to, const writer& write) const {
  const std::string name{key.substr(prefix_.size())};
  const bool erases = !to;
  write(entry_key(map_value_type, name), std::move(to));
  auto root = load(entry_key(map_root_type, ""));
  if (erases) return erase(root, name, write);
  if (!insert(root, "", name, write)) return;
  if (root.size() > map_node_size_max) {
    node lower{entry_key(root.level, ""), root.level, std::move(root.keys)};
    root.keys = {"", store_or_split(lower, write).value()};
    ++root.level;
  }
  root.store(write);
}

}  // namespace posthorn

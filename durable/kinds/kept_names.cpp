#include "durable/kinds/kept_names.hpp"

#include "access/group_record.hpp"
#include "broker/interfaces/actor_names.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/node_context.hpp"
#include "durable/kinds/kind_table.hpp"
#include "durable/kinds/led_shards.hpp"
#include "persist/store.hpp"
#include "persist/tables/name_rows.hpp"

#include <algorithm>
#include <utility>

namespace posthorn {

kept_names::kept_names(const node_context& node, const actor_kind& kind, group_id group)
    : node_{node}, key_{kind.shards.key} {
  name_range range{kind.name};
  if (group != group_id{}) {
    const auto access = node.access->snapshot();
    if (const auto* const shard = access->find_group(group)) {
      range.positions = shard->range;
      if (const auto own = shard->keys.find(kind.name); own != shard->keys.end()) key_ = own->second;
    }
  }
  path_ = range.path();
}

// The run may have ended before its workflow got a shard key.
std::vector<std::string> kept_names::prefixes_of(std::string_view name) const {
  const auto id = name.substr(name.find('/') + 1);
  std::vector<std::string> out{name_keys::prefix_of(key_, id)};
  if (auto former = name_keys::prefix_of(shard_key{}, id); former != out.front())
    out.push_back(std::move(former));
  return out;
}

std::vector<actor_entry> kept_names::read(std::string_view prefix, std::string_view from,
                                          std::size_t count_max) const {
  auto found = node_.store.read_entries({path_, prefix, from, count_max});
  if (!found)
    node_.on_store_failure("cannot read the names of ended runs from the store: " + found.error().text);
  return std::move(*found);
}

std::vector<actor_entry> kept_names::page(std::string_view from, std::size_t count_max) const {
  return read({}, from, count_max);
}

// A name has an entry for each day on which a run with it has ended. Only the policy `new` makes several.
bool kept_names::contains(std::string_view name, std::int64_t date) const {
  return std::ranges::any_of(prefixes_of(name), [&](const std::string& prefix) {
    return !read(prefix, name_keys::with_end(prefix, date + 1), 1).empty();
  });
}

std::string kept_names::add(std::string_view name, std::int64_t until, atomic_writes& to) const {
  auto key = name_keys::with_end(prefixes_of(name).front(), until);
  to.entries.push_back({path_, {key}, entry_write::action::put});
  return key;
}

bool kept_names::erase(std::string_view name, atomic_writes& to) const {
  constexpr std::size_t entries_max = 1024;
  const auto former_count = to.entries.size();
  for (const auto& prefix : prefixes_of(name)) {
    for (auto& one : read(prefix, {}, entries_max)) erase_entry(std::move(one.key), to);
  }
  return to.entries.size() != former_count;
}

void kept_names::erase_entry(std::string key, atomic_writes& to) const {
  to.entries.push_back({path_, {std::move(key)}, entry_write::action::erase});
}

bool is_kept_name(const node_context& node, std::string_view name) {
  const auto kind = kinds_of(node).find_kind(kind_in_name(name));
  return kind && kind->is_workflow &&
         kept_names{node, *kind, shards_of(node).group_of(name)}.contains(name, node.clock.date());
}

}  // namespace posthorn

#include "durable/state/actor_entries.hpp"

#include "base/key_ring.hpp"
#include "broker/interfaces/upgrade_gate.hpp"
#include "broker/node_context.hpp"
#include "persist/tables/actor_encryption.hpp"
#include "persist/tables/encrypted_map.hpp"

#include <algorithm>
#include <utility>

namespace posthorn {

void actor_entries::changes::erase_prefix(const std::string& prefix) {
  for (auto at = values.lower_bound(prefix); at != values.end() && at->first.starts_with(prefix);)
    at = values.erase(at);
  if (!erases(prefix)) erased_prefixes.push_back(prefix);
}

void actor_entries::changes::add(changes&& later) {
  if (later.erased_prefixes.empty() && later.values.empty()) return;
  for (const auto& prefix : later.erased_prefixes) erase_prefix(prefix);
  values.merge(later.values);
  for (auto& [key, one] : later.values) values.insert_or_assign(key, std::move(one));
  later = {};
}

bool actor_entries::changes::erases(std::string_view key) const {
  return std::any_of(erased_prefixes.begin(), erased_prefixes.end(),
                     [key](const std::string& prefix) { return key.starts_with(prefix); });
}

std::vector<actor_entry> actor_entries::stored(const std::string& prefix, const std::string& from,
                                               std::size_t count_max) const {
  auto read = node_.store.read_entries({path_, prefix, from, count_max});
  if (!read)
    node_.on_store_failure("cannot read from the store: the entries of " + path_ + ": " + read.error().text);
  return std::move(*read);
}

std::optional<actor_entries::value> actor_entries::get_stored(const std::string& key) const {
  for (const auto* layer : {&turn_, &open_, &under_way_, &written_}) {
    if (const auto found = layer->values.find(key); found != layer->values.end()) return found->second;
    if (layer->erases(key)) return std::nullopt;
  }
  auto found = stored(key, key, 1);
  if (found.empty() || found.front().key != key) return std::nullopt;
  return std::move(found.front().value);
}

std::vector<actor_entry> actor_entries::page_stored(const std::string& prefix, const std::string& from,
                                                    std::size_t count_max) const {
  std::vector<actor_entry> out;
  // Each round merges a window of every layer, so a page costs what it returns and the erasures that it passes.
  auto window = count_max;
  for (std::optional next{std::max(prefix, from)}; next && out.size() < count_max;
       window = std::max(window, 2 * window)) {
    const auto first = *std::exchange(next, std::nullopt);
    const auto cut_at = [&next](const std::string& key) { next = next ? std::min(*next, key) : key; };
    // The newest change of a key comes first, and `emplace` keeps it.
    std::map<std::string, std::optional<value>> merged;
    bool is_erased = false;
    for (const auto* layer : {&turn_, &open_, &under_way_, &written_}) {
      auto at = layer->values.lower_bound(first);
      const auto has_more = [&] { return at != layer->values.end() && at->first.starts_with(prefix); };
      for (std::size_t count = 0; count < window && has_more(); ++count) merged.emplace(*at++);
      if (has_more()) cut_at(at->first);
      is_erased = layer->erases(prefix);
      if (is_erased) break;
    }
    // The entry after the window tells where the next round begins.
    auto read = is_erased ? std::vector<actor_entry>{} : stored(prefix, first, std::max(window, window + 1));
    if (read.size() > window) cut_at(read.back().key);
    for (auto& one : read) merged.emplace(std::move(one.key), std::move(one.value));
    for (auto& [key, one] : merged) {
      if (one && out.size() < count_max && (!next || key < *next)) out.push_back({key, std::move(*one)});
    }
  }
  return out;
}

std::optional<encrypted_map> actor_entries::encrypted_map_of(std::string_view key) const {
  const auto prefix = encrypted_map::prefix_of(key);
  auto hashing = prefix.empty() ? nullptr : node_.store.keys().for_lookups(default_key_vhost);
  if (!hashing) return std::nullopt;
  return encrypted_map{std::move(hashing), path_, prefix,
                       [this](const std::string& at) { return get_stored(at); }};
}

std::optional<actor_entries::value> actor_entries::get(const std::string& key) const {
  if (const auto map = encrypted_map_of(key)) {
    if (auto found = map->get(key)) return found;
  }
  return get_stored(key);
}

std::vector<actor_entry> actor_entries::page(const std::string& prefix, const std::string& from,
                                             std::size_t count_max) const {
  auto clear = page_stored(prefix, from, count_max);
  const auto map = encrypted_map_of(prefix);
  if (!map) return clear;
  return map->page(prefix, from, count_max, std::move(clear));
}

void actor_entries::set(std::string key, std::optional<value> to) {
  const auto write = [this](std::string at, std::optional<value> next) {
    turn_.values.insert_or_assign(std::move(at), std::move(next));
  };
  const auto map = encrypted_map_of(key);
  // An earlier leader may have encrypted the map, even if this node's metadata does not allow that yet.
  if (!map || (!(writes_hashes() && is_upgraded_everywhere(node_.schema)) && map->is_empty()))
    return write(std::move(key), std::move(to));
  map->set(key, std::move(to), write);
  // An erasure would put the clear key into the logs, so there is none without need.
  if (get_stored(key)) write(std::move(key), std::nullopt);
}

void actor_entries::erase_prefix(const std::string& prefix) {
  turn_.erase_prefix(prefix);
  if (prefix.starts_with(actor_entry::map_tag) && node_.store.keys().has_keys())
    turn_.erase_prefix(encrypted_map::stored_prefix(prefix));
}

actor_entries::value actor_entries::index_value(std::string_view index, std::string_view text) const {
  const auto hash = hashed_index_value(node_.store.keys(), path_, index, text);
  if (hash && writes_hashes()) text = *hash;
  const auto bytes = std::as_bytes(std::span{text});
  return {bytes.begin(), bytes.end()};
}

bool actor_entries::writes_hashes() const { return node_.store.keys().current(default_key_vhost) != nullptr; }

std::optional<std::string> actor_entries::hashed_key(std::string_view idempotency_key) const {
  return hashed_request_key(node_.store.keys(), path_, idempotency_key);
}

void actor_entries::on_batch_written() {
  constexpr std::size_t count_max = 8, size_max = 256;
  if (!written_.erased_prefixes.empty()) written_.add(std::move(under_way_));
  under_way_ = {};
  const auto is_large = [](const auto& one) { return one.second && one.second->size() > size_max; };
  if (written_.values.size() > count_max || std::ranges::any_of(written_.values, is_large)) written_ = {};
}

void actor_entries::commit_turn(atomic_writes& writes) {
  using action = entry_write::action;
  for (const auto& prefix : turn_.erased_prefixes)
    writes.entries.push_back({path_, {prefix}, action::erase_prefix});
  for (const auto& [key, one] : turn_.values)
    writes.entries.push_back({path_, {key, one.value_or(value{})}, one ? action::put : action::erase});
  open_.add(std::move(turn_));
}

}  // namespace posthorn

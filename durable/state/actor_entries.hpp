// The map entries and index values of one durable actor, as its turns see them: those in the store, with the
// changes of the current turn and of earlier turns that are not readable in the store yet.
//
// With encryption, an entry of a map is in an `encrypted_map`, or else still under its clear key until its next write.
//
// Threads   the actor's.
#pragma once

#include "persist/tables/actor_records.hpp"

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

class encrypted_map;
struct node_context;

class actor_entries {
public:
  using value = std::vector<std::byte>;

  // `path` outlives it.
  actor_entries(node_context& node, const std::string& path) : node_{node}, path_{path} {}

  [[nodiscard]] std::optional<value> get(const std::string& key) const;
  // Returns the entries whose keys start with `prefix` and are not less than `from`, in the order of their keys.
  [[nodiscard]] std::vector<actor_entry> page(const std::string& prefix, const std::string& from,
                                              std::size_t count_max) const;
  // Without a value, the entry is erased.
  void set(std::string key, std::optional<value> to);
  // The prefix must not select only a part of a map.
  void erase_prefix(const std::string& prefix);

  // Returns what an index stores for a value.
  [[nodiscard]] value index_value(std::string_view index, std::string_view text) const;
  [[nodiscard]] bool writes_hashes() const;
  // Returns nullopt if the store has no key.
  [[nodiscard]] std::optional<std::string> hashed_key(std::string_view idempotency_key) const;

  // The store has no entry of this actor.
  void mark_empty() { written_.erased_prefixes = {""}; }
  void discard_turn() { turn_ = {}; }
  // Appends the changes of the current turn to `writes`.
  void commit_turn(atomic_writes& writes);
  void on_batch_taken() { under_way_.add(std::move(open_)); }
  void on_batch_written();

  // A run that has left its name behind has the key of that entry here, because the store may not show it yet.
  std::string kept_name;

private:
  // The prefixes are erased first.
  struct changes {
    std::vector<std::string> erased_prefixes;
    std::map<std::string, std::optional<value>> values;

    void erase_prefix(const std::string& prefix);
    // Leaves `later` empty.
    void add(changes&& later);
    [[nodiscard]] bool erases(std::string_view key) const;
  };

  // Returns nullopt if the store has no key, or if `key` belongs to no map.
  [[nodiscard]] std::optional<encrypted_map> encrypted_map_of(std::string_view key) const;
  // These two take keys as they are stored.
  [[nodiscard]] std::optional<value> get_stored(const std::string& key) const;
  [[nodiscard]] std::vector<actor_entry> page_stored(const std::string& prefix, const std::string& from,
                                                     std::size_t count_max) const;
  [[nodiscard]] std::vector<actor_entry> stored(const std::string& prefix, const std::string& from,
                                                std::size_t count_max) const;

  node_context& node_;
  const std::string& path_;
  // It has all stored entries of a new actor while they are few, and hides the store by erasing the empty prefix.
  // Otherwise it is empty. Reading them took 4 % of the CPU time of a short run.
  changes written_;
  changes under_way_, open_, turn_;  // from the oldest to the newest
};

}  // namespace posthorn

// The names that one journal keeps of a workflow's runs after their retention, so that no start uses them again.
// persist/tables/name_rows.hpp stores them, and `kind_sweeps` erases the old ones.
//
// Threads   any. It sees only what the journal has written. Dates are in milliseconds since 1970.
#pragma once

#include "durable/kinds/actor_kind.hpp"
#include "persist/tables/actor_records.hpp"

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

struct node_context;

class kept_names {
public:
  // `group` is 0 for the node's own journal.
  kept_names(const node_context& node, const actor_kind& kind, group_id group);

  // The names in these three are "kind/id".
  [[nodiscard]] bool contains(std::string_view name, std::int64_t date) const;
  // Returns the key of the new entry.
  std::string add(std::string_view name, std::int64_t until, atomic_writes& to) const;
  // Returns false if the journal does not have the name.
  bool erase(std::string_view name, atomic_writes& to) const;

  void erase_entry(std::string key, atomic_writes& to) const;
  // Returns the entries whose keys are not less than `from`.
  [[nodiscard]] std::vector<actor_entry> page(std::string_view from, std::size_t count_max) const;

private:
  // The first is the one for a new entry.
  [[nodiscard]] std::vector<std::string> prefixes_of(std::string_view name) const;
  [[nodiscard]] std::vector<actor_entry> read(std::string_view prefix, std::string_view from,
                                              std::size_t count_max) const;

  const node_context& node_;
  shard_key key_;
  std::string path_;
};

// Returns true if this is the name of an erased run, and the store still has it.
[[nodiscard]] bool is_kept_name(const node_context& node, std::string_view name);

}  // namespace posthorn

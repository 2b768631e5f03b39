// A Raft group of durable actors is replaced by new groups when it is split or recovered (ADR 28). The store
// keeps this record while rows of `group_members` and `replicas` still name the replaced group. The record says
// which successor each of those rows belongs to.
//
// Threads   plain values.
#pragma once

#include "base/result.hpp"
#include "mailbox/message/ids.hpp"
#include "mailbox/message/shard_position.hpp"

#include <cstddef>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

struct succession_record {
  struct successor {
    group_id id{};
    shard_range range{};
  };

  std::vector<successor> successors{};
  std::map<std::string, shard_key, std::less<>> keys{};  // one for each kind

  // Returns 0 if no successor has this actor.
  [[nodiscard]] group_id successor_of(std::string_view path) const;

  [[nodiscard]] std::string encoded() const;
  [[nodiscard]] static result<succession_record> decode(std::span<const std::byte> content);
};

// The records of a store, by the replaced group. A successor may have been replaced in turn. It always has a
// higher id than the group that it replaces.
struct stored_successions {
  std::map<group_id, succession_record> records{};

  [[nodiscard]] bool is_replaced(group_id group) const { return records.contains(group); }
  // Returns the group of an actor whose rows name `label`, or 0 if it has none.
  [[nodiscard]] group_id group_of(group_id label, std::string_view path) const;
  // Returns the replaced groups whose rows may belong to this group.
  [[nodiscard]] std::vector<group_id> ancestors_of(group_id group) const;
};

}  // namespace posthorn

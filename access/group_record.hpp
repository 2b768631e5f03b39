// A journal group of a cluster, as a record of the access registry: so every node has it in its own store.
//
// Threads   a plain value.
#pragma once

#include "mailbox/ids.hpp"
#include "mailbox/result.hpp"

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

struct group_record {
  // These never change: cluster/groups/group_definition.hpp explains them.
  group_id id{};
  node_number home{};
  unsigned size = 0;
  std::vector<std::uint64_t> founders{};
  bool adopts = false;

  bool is_only_at_home = false;      // no other node can ever have voted in it
  std::vector<std::string> kinds{};  // a group has kinds of durable actors or queues, never both

  [[nodiscard]] std::string name() const;
  [[nodiscard]] std::string text() const;
  [[nodiscard]] static result<group_record> of_text(std::string_view text);
};

}  // namespace posthorn

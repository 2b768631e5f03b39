// Members tell each other the ids of their keys, never the keys. From these reports, the leader of the metadata
// enables encryption at rest and encrypts the secrets in older definitions, and any node decides whether a master key can be replaced.
//
// A node without a master key sends nothing.
//
// Threads   the cluster's; `list` from any.
#pragma once

#include "broker/catalog/vhost_keys.hpp"
#include "cluster/consensus/schema_group.hpp"

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

namespace posthorn::cluster {

class key_reports {
public:
  key_reports(node_context& node, links& network, const schema_group& group);

  // Call it when the broker is running.
  void serve();
  // Appends an entry for every other member.
  void list(std::vector<member_keys>& out) const;

private:
  void on_tick();
  [[nodiscard]] std::optional<access_command> next_step(const std::vector<member_keys>& members);
  void on_frame(node_number from, const frame& what);
  void forget(node_number member);

  node_context& node_;
  links& network_;
  const schema_group& group_;
  std::weak_ptr<void> open_request_;     // expires when the access registry is done with the last step
  std::uint64_t encrypted_version_ = 0;  // This version of the access registry has no clear secrets.

  mutable std::mutex mutex_;
  std::map<node_number, member_keys> reports_;
};

}  // namespace posthorn::cluster

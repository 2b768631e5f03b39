// Decides when virtual hosts get their keys, and keeps the node's key ring in step with the access registry
// (docs/internals/adr/0038-encryption-at-rest.md).
//
// Invariant  either no virtual host has a key, or all have one that is wrapped by the same master key.
// Threads    any.
#pragma once

#include "access/access_registry.hpp"
#include "base/cipher.hpp"
#include "base/key_sources.hpp"

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace posthorn {

class key_ring;
class metrics_text;
struct node_context;
struct problem;

// What one node has reported about its keys. A node that is down or has no key reports nothing.
struct member_keys {
  std::string node{};
  std::vector<std::uint32_t> masters{};
  std::optional<key_id> stored{};  // the key of "/" in its store

  [[nodiscard]] bool has_master(std::uint32_t id) const;
};

// Reads the master keys. If there are any, it disables core dumps for the whole process.
[[nodiscard]] result<std::shared_ptr<key_ring>> open_key_ring(const key_sources& from);

// Gives every virtual host an active key, if the ring has a master key. No other node may share `access`.
[[nodiscard]] result<void> encrypt_all_vhosts(access_registry& access, access_registry::touched& touched,
                                              const key_ring& ring);
// Gives a key to the virtual hosts that were just created, if the others have one.
void encrypt_new_vhosts(access_registry& access, const access_registry::touched& touched,
                        const key_ring& ring);
// Updates the ring after these records have become durable.
[[nodiscard]] result<void> follow_keys(const access_registry& access, const access_registry::touched& touched,
                                       key_ring& ring);

// Returns this node, without a name, followed by all other members and standbys.
[[nodiscard]] std::vector<member_keys> keys_of_members(const node_context& node);
// Returns the next step towards encrypting a running cluster, or nullopt if there is none to take now.
[[nodiscard]] std::optional<edit_keys> next_encryption_step(const std::vector<member_keys>& members,
                                                            const key_ring& ring);
[[nodiscard]] edit_keys key_rotation(std::string vhost);
// Rewraps with this node's first master key. Refuses unless all members have that key.
[[nodiscard]] result<edit_keys> key_rewrapping(const std::vector<member_keys>& members, const key_ring& ring);

void find_key_problems(const node_context& node, std::vector<problem>& out);
void add_key_metrics(const node_context& node, metrics_text& out);

}  // namespace posthorn

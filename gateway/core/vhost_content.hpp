// The node's own actors store content of all virtual hosts, and the journal encrypts their data with one key.
// So they first encrypt such content with the key of its virtual host, and shredding that key covers it.
//
// Encrypted content is a flat Cap'n Proto message whose root is `Data`, so it can be a state or a map's value.
//
// Threads   any.
#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

namespace posthorn {
class broker;
struct node_context;
}  // namespace posthorn

namespace posthorn::gateway {

// Returns nullopt if the virtual host has no key.
[[nodiscard]] std::optional<std::vector<std::byte>> encrypt_vhost_content(const node_context& node,
                                                                          std::string_view vhost,
                                                                          std::span<const std::byte> clear);
// Returns false for every flat message whose root is a struct.
[[nodiscard]] bool is_encrypted_vhost_content(std::span<const std::byte> stored) noexcept;
// Returns nullopt if the key was deleted with its virtual host. Throws `turn_error` if the content is damaged,
// or if this node may not have heard of the key yet.
[[nodiscard]] std::optional<std::vector<std::byte>> decrypt_vhost_content(broker& owner,
                                                                          std::span<const std::byte> stored);

}  // namespace posthorn::gateway

// The master keys that an operator has given to a node, and the text in which they are saved.
//
// Threads   a plain value.
#pragma once

#include "base/key_sources.hpp"
#include "base/result.hpp"
#include "base/secret_key.hpp"

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

class master_keys {
public:
  static constexpr std::size_t count_max = 16;

  // Appends the keys of a file: 32 raw bytes, or one key per line in hexadecimal or Base64, with comments after
  // '#'. No error quotes the file.
  result<void> add(std::string_view file);

  [[nodiscard]] bool empty() const noexcept { return ids_.empty(); }
  // In the order of the sources. An id is a hash of its key, and is not secret.
  [[nodiscard]] const std::vector<std::uint32_t>& ids() const noexcept { return ids_; }
  // Returns null if there is no such key.
  [[nodiscard]] const secret_key* find(std::uint32_t id) const noexcept;

private:
  result<void> add_key(const secret_key& key);

  std::vector<std::uint32_t> ids_;
  std::vector<secret_key> keys_;
};

// Returns a line for a key file: a new key, with its id as a comment.
[[nodiscard]] std::string generate_master_key();

// Returns eight hexadecimal digits.
[[nodiscard]] std::string key_name(std::uint32_t id);
// Returns the names separated by commas, or "none".
[[nodiscard]] std::string key_names(std::span<const std::uint32_t> ids);

// The error of a node that has the master keys `present`. `what` is the subject of "is encrypted".
[[nodiscard]] error missing_master_key(std::string_view what, std::uint32_t needed,
                                       std::span<const std::uint32_t> present);
// Returns true if a start has failed because the node's key settings are wrong.
[[nodiscard]] bool is_master_key_error(const error& failure) noexcept;

}  // namespace posthorn

// The key of a virtual host as its record stores it: encrypted with a master key (docs/internals/store.md).
//
// Threads   a plain value.
#pragma once

#include "base/cipher.hpp"
#include "base/result.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

struct wrapped_key {
  // The name of the key's field in the JSON of the record.
  static constexpr std::string_view field = "posthorn-key";

  // 0 while the members of a cluster store a new key: none of them encrypts with it yet.
  std::uint32_t generation = 0;
  std::string ciphertext{};

  [[nodiscard]] bool is_active() const noexcept { return generation != 0; }
  [[nodiscard]] key_id id() const;

  [[nodiscard]] std::string text() const;
  [[nodiscard]] static result<wrapped_key> of_text(std::string_view text);
  // Returns nullopt if the record has no key, or cannot be read.
  [[nodiscard]] static std::optional<wrapped_key> in_record(std::string_view record);

  friend bool operator==(const wrapped_key&, const wrapped_key&) = default;
};

}  // namespace posthorn

// A key of 32 bytes in memory from sodium_malloc, which is locked against swapping as far as the process's limit
// allows, is left out of core dumps, and is wiped after use.
//
// Threads   immutable. Copies share their bytes.
#pragma once

#include "base/cipher.hpp"

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>

namespace posthorn {

class secret_key {
public:
  static constexpr std::size_t size = key_view::extent;

  [[nodiscard]] static secret_key random();
  // `bytes` has exactly `size` bytes.
  [[nodiscard]] static secret_key of(std::string_view bytes);
  // Returns BLAKE2b of `purpose`, a zero byte and `input`, keyed with this key.
  [[nodiscard]] secret_key derive(std::string_view purpose, std::string_view input = {}) const;

  [[nodiscard]] key_view view() const noexcept { return key_view{bytes_.get(), size}; }
  [[nodiscard]] std::string_view bytes() const noexcept {
    return {reinterpret_cast<const char*>(bytes_.get()), size};
  }

private:
  secret_key();

  std::shared_ptr<unsigned char> bytes_;
};

// Wipes a temporary string that contains keys when the scope ends.
class wipe_guard {
public:
  explicit wipe_guard(std::string& text) noexcept : text_{text} {}
  ~wipe_guard();
  wipe_guard(const wipe_guard&) = delete;
  wipe_guard& operator=(const wipe_guard&) = delete;

private:
  std::string& text_;
};

}  // namespace posthorn

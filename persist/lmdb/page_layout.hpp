// Parses one branch or leaf page of LMDB 0.9 without trusting it.
//
// LMDB has no page checksums, and a page whose entry count is too low hides records without any error. But
// the entries of an intact page fill its end exactly, and their keys are in order, so nearly every change to
// a page's layout can be detected.
//
// Threads   any; these are pure functions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <span>
#include <string_view>

namespace posthorn {

// Every error about a page contains these words, so that it can be told from a damaged record.
inline constexpr std::string_view page_damage_words = "data.mdb has a damaged page";

template <class Number>
[[nodiscard]] Number native_number_at(std::span<const std::byte> bytes, std::size_t offset) noexcept {
  Number out = 0;
  std::memcpy(&out, bytes.data() + offset, sizeof out);
  return out;
}

class page_layout {
public:
  static constexpr std::size_t header_size = 16;
  static constexpr std::uint16_t branch = 1, leaf = 2, overflow = 4;

  struct entry {
    std::span<const std::byte> key;
    std::span<const std::byte> value;  // is empty in a branch, and if the value is in overflow pages
    std::uint64_t page = 0;            // the child of a branch, or the first overflow page; otherwise 0
    std::uint32_t value_size = 0;
    bool is_table = false;  // the value describes a named table
  };

  // `bytes` is a whole page, of at least `header_size`.
  explicit page_layout(std::span<const std::byte> bytes) noexcept : bytes_{bytes} {}

  [[nodiscard]] std::uint64_t number() const noexcept { return native_number_at<std::uint64_t>(bytes_, 0); }
  [[nodiscard]] std::uint16_t kind() const noexcept { return native_number_at<std::uint16_t>(bytes_, 10); }
  [[nodiscard]] std::uint32_t overflow_count() const noexcept {
    return native_number_at<std::uint32_t>(bytes_, 12);
  }

  // Returns what is wrong with a branch or leaf, or null. The keys of LMDB's list of free pages are not ordered as bytes.
  [[nodiscard]] const char* fault(bool has_ordered_keys = true) const noexcept;
  // These two require a page without a fault.
  [[nodiscard]] std::size_t size() const noexcept;
  [[nodiscard]] entry at(std::size_t index) const noexcept;

private:
  std::span<const std::byte> bytes_;
};

// Returns true if LMDB sorts `a` before `b`.
[[nodiscard]] bool is_key_before(std::span<const std::byte> a, std::span<const std::byte> b) noexcept;

}  // namespace posthorn

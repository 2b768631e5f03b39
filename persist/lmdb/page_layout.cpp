#include "persist/lmdb/page_layout.hpp"

#include <algorithm>

namespace posthorn {

namespace {

// An entry begins with four numbers of 16 bits: the two halves of its value's size, its flags, and the size of its key. In a
// branch, the first three are the number of the child.
constexpr std::size_t entry_header_size = 8;
constexpr std::uint16_t entry_overflows = 1, entry_is_table = 2;

std::size_t short_at(const std::byte* at) noexcept {
  std::uint16_t out = 0;
  std::memcpy(&out, at, sizeof out);
  return out;
}

bool are_bytes_before(const std::byte* a, std::size_t a_size, const std::byte* b,
                      std::size_t b_size) noexcept {
  const auto common = std::min(a_size, b_size);
  const int order = common == 0 ? 0 : std::memcmp(a, b, common);
  return order != 0 ? order < 0 : a_size < b_size;
}

}  // namespace

bool is_key_before(std::span<const std::byte> a, std::span<const std::byte> b) noexcept {
  return are_bytes_before(a.data(), a.size(), b.data(), b.size());
}

std::size_t page_layout::size() const noexcept { return (short_at(bytes_.data() + 12) - header_size) / 2; }

const char* page_layout::fault(bool has_ordered_keys) const noexcept {
  const auto* const page = bytes_.data();
  const auto end = bytes_.size(), lower = short_at(page + 12), upper = short_at(page + 14);
  const bool is_leaf = kind() == leaf;
  if (!is_leaf && kind() != branch) return "it is neither a branch nor a leaf";
  if (lower < header_size || lower % 2 != 0 || lower > upper || upper > end) return "its header is invalid";
  std::size_t filled = 0, previous_size = 0;
  const std::byte* previous = nullptr;
  for (auto slot = header_size; slot < lower; slot += 2) {
    const auto offset = short_at(page + slot);
    if (offset < upper || offset + entry_header_size > end) return "an entry is outside the page";
    const auto* const at = page + offset;
    const auto flags = short_at(at + 4), key_size = short_at(at + 6);
    auto taken = entry_header_size + key_size;
    if (is_leaf && flags > entry_is_table) return "an entry has unknown flags";
    if (is_leaf)
      taken += flags == entry_overflows ? sizeof(std::uint64_t) : short_at(at) | short_at(at + 2) << 16U;
    if (taken > end - offset) return "an entry ends outside the page";
    filled += taken + taken % 2;
    // LMDB never reads the first key of a branch.
    if (!has_ordered_keys || (!is_leaf && slot == header_size)) continue;
    if (previous != nullptr && !are_bytes_before(previous, previous_size, at + entry_header_size, key_size))
      return "its keys are out of order";
    previous = at + entry_header_size;
    previous_size = key_size;
  }
  return filled == end - upper ? nullptr : "its entries do not match its count";
}

page_layout::entry page_layout::at(std::size_t index) const noexcept {
  const auto offset = short_at(bytes_.data() + header_size + 2 * index);
  const auto* const head = bytes_.data() + offset;
  const auto low = short_at(head) | short_at(head + 2) << 16U, flags = short_at(head + 4);
  entry out{bytes_.subspan(offset + entry_header_size, short_at(head + 6)), {}};
  if (kind() == branch) {
    out.page = low | std::uint64_t{flags} << 32U;
    return out;
  }
  const auto value_offset = offset + entry_header_size + out.key.size();
  out.value_size = static_cast<std::uint32_t>(low);
  out.is_table = flags == entry_is_table;
  if (flags == entry_overflows) {
    // Page 0 is a meta page, and would pass for no page at all.
    out.page = std::max<std::uint64_t>(1, native_number_at<std::uint64_t>(bytes_, value_offset));
  } else {
    out.value = bytes_.subspan(value_offset, low);
  }
  return out;
}

}  // namespace posthorn

// A page of LMDB as a damaged disk may return it.
//
// Beyond not crashing, this must hold for a page without a fault:
//   1. Every key and value lies inside of the page.
//   2. The keys of a leaf are in strictly ascending order.
#include "persist/lmdb/page_layout.hpp"

#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <span>

using namespace posthorn;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size < page_layout::header_size) return 0;
  const std::span bytes{reinterpret_cast<const std::byte*>(data), size};
  const page_layout page{bytes};
  if (page.fault() != nullptr) return 0;
  const auto is_inside = [&](std::span<const std::byte> part) {
    return part.empty() || (part.data() >= bytes.data() && part.data() + part.size() <= bytes.data() + size);
  };
  for (std::size_t i = 0; i < page.size(); ++i) {
    const auto one = page.at(i);
    if (!is_inside(one.key) || !is_inside(one.value)) std::abort();
    if (i > 0 && page.kind() == page_layout::leaf && !is_key_before(page.at(i - 1).key, one.key))
      std::abort();
  }
  return 0;
}

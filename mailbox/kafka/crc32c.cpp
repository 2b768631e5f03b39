#include "mailbox/kafka/crc32c.hpp"

#include <boost/crc.hpp>

#include <cstring>

namespace posthorn::kafka {

#if defined(__x86_64__)
namespace {

[[gnu::target("sse4.2")]] std::uint32_t crc32c_by_instruction(const std::byte* at,
                                                              std::size_t size) noexcept {
  std::uint64_t wide = UINT32_MAX;
  for (std::uint64_t word = 0; size >= sizeof word; size -= sizeof word, at += sizeof word) {
    std::memcpy(&word, at, sizeof word);
    wide = __builtin_ia32_crc32di(wide, word);
  }
  auto sum = static_cast<std::uint32_t>(wide);
  for (; size != 0; --size) sum = __builtin_ia32_crc32qi(sum, std::to_integer<unsigned char>(*at++));
  return ~sum;
}

}  // namespace
#endif

std::uint32_t crc32c_by_table(std::span<const std::byte> data) noexcept {
  boost::crc_optimal<32, 0x1EDC6F41, UINT32_MAX, UINT32_MAX, true, true> sum;
  sum.process_bytes(data.data(), data.size());
  return sum.checksum();
}

std::uint32_t crc32c(std::span<const std::byte> data) noexcept {
#if defined(__x86_64__)
  if (__builtin_cpu_supports("sse4.2")) return crc32c_by_instruction(data.data(), data.size());
#endif
  return crc32c_by_table(data);
}

}  // namespace posthorn::kafka

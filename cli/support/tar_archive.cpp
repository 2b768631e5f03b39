#include "cli/support/tar_archive.hpp"

#include "base/result.hpp"

#include <cstdint>
#include <utility>

namespace posthorn {
namespace {

constexpr std::size_t tar_block_size = 512;

// A number is octal, and its field ends with a zero byte.
std::string tar_number(std::uint64_t value, std::size_t size) {
  std::string out(size, '\0');
  for (auto at = size - 1; at-- > 0; value /= 8) out[at] = static_cast<char>('0' + value % 8);
  return out;
}

}  // namespace

void tar_archive::add(std::string_view name, std::string_view content, std::time_t modified_at) {
  expects(name.size() <= name_size_max, "the name of a file fits its tar header");
  constexpr std::size_t checksum_offset = 148, magic_offset = 257;
  std::string header{name};
  header.resize(name_size_max);
  // The fields are the mode, owner, group, size, time, checksum and type.
  header += tar_number(0600, 8) + tar_number(0, 8) + tar_number(0, 8) + tar_number(content.size(), 12) +
            tar_number(static_cast<std::uint64_t>(modified_at), 12) + std::string(8, ' ') + '0';
  header.resize(magic_offset);
  header += std::string{"ustar"} + '\0' + "00";
  header.resize(tar_block_size);
  std::uint64_t checksum = 0;
  for (const char one : header) checksum += static_cast<unsigned char>(one);
  header.replace(checksum_offset, 7, tar_number(checksum, 7));
  bytes_ += header;
  bytes_ += content;
  bytes_.append((tar_block_size - content.size() % tar_block_size) % tar_block_size, '\0');
}

std::string tar_archive::finish() && {
  bytes_.append(2 * tar_block_size, '\0');
  return std::move(bytes_);
}

}  // namespace posthorn

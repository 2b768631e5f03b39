#include "base/memory.hpp"

#include "base/control_groups.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <fstream>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

namespace {

std::optional<std::uint64_t> number_in(std::string_view text) {
  while (text.starts_with(' ') || text.starts_with('\t')) text.remove_prefix(1);
  std::uint64_t out = 0;
  const auto read = std::from_chars(text.data(), text.data() + text.size(), out);
  if (read.ec != std::errc{}) return std::nullopt;
  return out;
}

std::optional<std::uint64_t> number_in_file(const std::filesystem::path& path) {
  std::ifstream in{path};
  std::string line;
  if (!std::getline(in, line)) return std::nullopt;
  return number_in(line);  // "max" is none
}

}  // namespace

std::uint64_t own_memory() {
  // It stays open: a process that has no descriptors left would seem to take no memory.
  static const int file = ::open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
  std::array<char, 256> text{};
  const auto length = file < 0 ? -1 : ::pread(file, text.data(), text.size(), 0);
  if (length <= 0) return 0;
  std::array<std::uint64_t, 3> pages{};
  const char* at = text.data();
  const char* const end = at + length;
  for (auto& number : pages) {
    const auto read = std::from_chars(at, end, number);
    if (read.ec != std::errc{} || read.ptr == end) return 0;
    at = read.ptr + 1;
  }
  const auto resident = pages[1], of_files = pages[2];
  if (of_files > resident) return 0;
  static const auto page_size = static_cast<std::uint64_t>(::sysconf(_SC_PAGESIZE));
  return (resident - of_files) * page_size;
}

std::uint64_t memory_at_hand(const std::filesystem::path& root) {
  std::uint64_t limit = UINT64_MAX;
  std::ifstream machine{root / "proc/meminfo"};
  constexpr std::string_view total = "MemTotal:";
  for (std::string line; std::getline(machine, line);) {
    if (!line.starts_with(total)) continue;
    if (const auto kib = number_in(std::string_view{line}.substr(total.size()))) limit = *kib << 10U;
    break;
  }
  for_each_group(root, "memory", [&](const std::filesystem::path& group, group_version version) {
    const auto* const file = version == group_version::second ? "memory.max" : "memory.limit_in_bytes";
    if (const auto bytes = number_in_file(group / file); bytes && *bytes != 0)
      limit = std::min(limit, *bytes);
  });
  return limit == UINT64_MAX ? 0 : limit;
}

}  // namespace posthorn

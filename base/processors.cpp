#include "base/processors.hpp"

#include "base/control_groups.hpp"

#include <algorithm>
#include <cstdint>
#include <fstream>
#include <sstream>
#include <string>
#include <string_view>
#include <thread>

namespace posthorn {

namespace {

// "0-3,8" are five.
unsigned count_of(const std::string& list) {
  std::istringstream in{list};
  unsigned out = 0;
  for (std::string range; std::getline(in, range, ',');) {
    std::istringstream bounds{range};
    unsigned first = 0, last = 0;
    if (!(bounds >> first)) continue;
    if (bounds.get() != '-' || !(bounds >> last) || last < first) last = first;
    out += last - first + 1;
  }
  return out;
}

// The number of whole processors whose time a control group may use; 0: no limit.
unsigned share_of(const std::filesystem::path& group, group_version version) {
  std::int64_t quota = 0, period = 0;  // microseconds in each so many; "max" and -1 are no limit
  if (version == group_version::second) {
    std::ifstream{group / "cpu.max"} >> quota >> period;
  } else {
    std::ifstream{group / "cpu.cfs_quota_us"} >> quota;
    std::ifstream{group / "cpu.cfs_period_us"} >> period;
  }
  if (quota <= 0 || period <= 0) return 0;
  return static_cast<unsigned>(std::min<std::int64_t>((quota + period - 1) / period, 1 << 16));
}

}  // namespace

unsigned processors_at_hand(const std::filesystem::path& root) {
  unsigned out = 0;
  constexpr std::string_view allowed = "Cpus_allowed_list:";
  std::ifstream status{root / "proc/self/status"};
  for (std::string line; std::getline(status, line);) {
    if (line.starts_with(allowed)) out = count_of(line.substr(allowed.size()));
  }
  if (out == 0) out = std::max(1U, std::thread::hardware_concurrency());
  for_each_group(root, "cpu", [&](const std::filesystem::path& group, group_version version) {
    if (const auto share = share_of(group, version); share != 0) out = std::min(out, share);
  });
  return out;
}

}  // namespace posthorn

#include "base/control_groups.hpp"

#include <fstream>
#include <string>

namespace posthorn {

void for_each_group(
    const std::filesystem::path& root, std::string_view controller,
    const std::function<void(const std::filesystem::path& folder, group_version version)>& visit) {
  // "0::/a/b" of the second version; "4:memory:/a/b" of the first.
  std::ifstream groups{root / "proc/self/cgroup"};
  const auto mounted = root / "sys/fs/cgroup";
  for (std::string line; std::getline(groups, line);) {
    const auto first = line.find(':');
    const auto second = first == std::string::npos ? first : line.find(':', first + 1);
    if (second == std::string::npos) continue;
    const auto controllers = ',' + line.substr(first + 1, second - first - 1) + ',';
    const bool is_second = controllers == ",,";
    if (!is_second && controllers.find(',' + std::string{controller} + ',') == std::string::npos) continue;
    auto group = std::string_view{line}.substr(second + 1);
    while (group.starts_with('/')) group.remove_prefix(1);
    const auto top = is_second ? mounted : mounted / controller;
    for (std::filesystem::path at{group};; at = at.parent_path()) {
      visit(top / at, is_second ? group_version::second : group_version::first);
      if (at.empty()) break;
    }
  }
}

}  // namespace posthorn

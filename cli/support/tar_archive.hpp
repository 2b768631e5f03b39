// Builds a tar archive (POSIX ustar) in memory.
//
// Threads   a plain value.
#pragma once

#include <cstddef>
#include <ctime>
#include <string>
#include <string_view>

namespace posthorn {

class tar_archive {
public:
  static constexpr std::size_t name_size_max = 100;

  void add(std::string_view name, std::string_view content, std::time_t modified_at);
  [[nodiscard]] std::size_t size() const noexcept { return bytes_.size(); }
  [[nodiscard]] std::string finish() &&;

private:
  std::string bytes_;
};

}  // namespace posthorn

// A private directory in $TMPDIR or /tmp. It may hold states in the clear, so a child process removes it even if
// the command is killed.
#pragma once

#include "base/result.hpp"

#include <sys/types.h>

#include <filesystem>
#include <memory>

namespace posthorn {

class temporary_directory {
public:
  [[nodiscard]] static result<std::unique_ptr<temporary_directory>> make();
  ~temporary_directory();
  temporary_directory(const temporary_directory&) = delete;
  temporary_directory& operator=(const temporary_directory&) = delete;

  [[nodiscard]] const std::filesystem::path& path() const noexcept { return path_; }

private:
  explicit temporary_directory(std::filesystem::path path);

  std::filesystem::path path_;
  pid_t remover_ = -1;
  int alive_ = -1;  // The child waits until this end of a pipe is closed.
};

}  // namespace posthorn

// A program that runs in a session of its own. It reads /dev/null, writes both outputs to one pipe, and
// inherits no other descriptor. The kernel kills its process group when this object or this process ends.
//
// Threads   one at a time. `start` waits for the disk.
#pragma once

#include "base/result.hpp"
#include "node/config/settings.hpp"

#include <sys/types.h>

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

namespace posthorn {

// Returns the absolute path of the program, which is looked up in its own directory and PATH.
[[nodiscard]] result<std::string> find_program_of(const process_setting& process);

class child_process {
public:
  // The program gets only the variables in `process.environment`.
  [[nodiscard]] static result<std::unique_ptr<child_process>> start(const process_setting& process);
  // Kills the group, and waits for the program.
  ~child_process();
  child_process(const child_process&) = delete;
  child_process& operator=(const child_process&) = delete;

  [[nodiscard]] pid_t id() const noexcept { return id_; }
  // The caller owns the returned descriptor.
  [[nodiscard]] int release_output() noexcept;
  // Returns a descriptor for the caller that becomes readable at the exit, or -1 if the kernel offers none.
  [[nodiscard]] int open_exit_notice() const noexcept;

  void signal(int number) const noexcept;
  void signal_group(int number) const noexcept;

  // Returns nullopt while the program runs. Its id is not reused before the destructor.
  [[nodiscard]] std::optional<std::string> exit_reason() const;
  // Returns the bytes of the program itself, without its children.
  [[nodiscard]] std::uint64_t resident_size() const;

private:
  child_process() = default;

  pid_t id_ = 0;
  std::array<int, 2> output_{-1, -1}, lifeline_{-1, -1};
};

}  // namespace posthorn

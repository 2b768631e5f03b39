// Reads the actors of a backup. It opens a temporary copy, because opening a store changes its files.
//
// Threads   belongs to one thread.
#pragma once

#include "base/result.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace posthorn {

class store;

class backup_states {
public:
  // `path` is a directory, a file, or "-" for standard input. `on_progress` gets the bytes copied so far.
  [[nodiscard]] static result<std::unique_ptr<backup_states>> open(
      const std::string& path, const std::vector<std::string>& key_files,
      const std::function<void(std::uint64_t)>& on_progress);
  ~backup_states();

  // Returns the next names in order, or none at the end. They include forgotten actors.
  [[nodiscard]] result<std::vector<std::string>> names(const std::string& prefix,
                                                       const std::string& after) const;
  // Returns nullopt if the actor does not exist.
  [[nodiscard]] result<std::optional<std::string>> line(const std::string& name, bool is_state_only) const;

private:
  backup_states();

  std::unique_ptr<store> store_;
  std::int64_t clock_ahead_ = 0;
};

}  // namespace posthorn

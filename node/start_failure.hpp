// Why a node cannot start, and the checks of its data directory that come before all else.
#pragma once

#include "base/result.hpp"
#include "node/exit_code.hpp"

#include <filesystem>
#include <optional>
#include <string>

namespace posthorn {

struct start_failure {
  exit_code code;
  std::string text;
};

[[nodiscard]] exit_code exit_code_of(const error& failure);
// The same for a port that cannot be listened on. `refused` means that this user may not have it.
[[nodiscard]] exit_code exit_code_of_port(const error& failure);

// Makes the directory if it is missing. Nothing: the node can use it.
[[nodiscard]] std::optional<start_failure> prepare_data_directory(const std::filesystem::path& directory);

}  // namespace posthorn

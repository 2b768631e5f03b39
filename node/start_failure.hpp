// The reasons why a node cannot start, and the checks of its data directory that run first.
#pragma once

#include "base/result.hpp"
#include "node/config/log.hpp"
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
// Like `exit_code_of`, for a port that cannot be bound. `refused` means that this user lacks the permission.
[[nodiscard]] exit_code exit_code_of_port(const error& failure);

// Writes why the program ends: as a line of a JSON log, or else as a sentence after the program's name.
void report_failure(const settings& chosen, node_log& log, const std::string& text);

// Creates the directory if it is missing. Returns nullopt if the node can use it.
[[nodiscard]] std::optional<start_failure> prepare_data_directory(const std::filesystem::path& directory);

}  // namespace posthorn

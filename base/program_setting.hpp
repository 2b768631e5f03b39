// A setting that a program adds to those of a node. Programs declare it with posthorn/app_setting.hpp.
//
// Threads   plain values.
#pragma once

#include <chrono>
#include <cstdint>
#include <limits>
#include <string>
#include <variant>
#include <vector>

namespace posthorn {

// The declaration of one setting, and its value.
struct program_setting {
  // The type of the default decides how the setting is written.
  using value_type = std::variant<std::string, bool, std::int64_t, double, std::chrono::milliseconds,
                                  std::vector<std::string>>;

  std::string table;                                            // of the configuration file
  std::string key;                                              // in that table
  std::string help;                                             // its line in --help
  value_type value;                                             // the default, until a source sets another
  std::int64_t min = std::numeric_limits<std::int64_t>::min();  // of a whole number
  std::int64_t max = std::numeric_limits<std::int64_t>::max();  // the same
  bool is_secret = false;                                       // It has no flag, and is never printed.
  bool is_required = false;  // The program does not start with the default.
};

}  // namespace posthorn

// Reads and writes the tables [[workers.process]]. They name programs, so they are not in the table of
// settings, and no environment variable sets them.
//
// Threads   pure functions.
// Errors    an error never contains an argument or the value of a variable, because these may be secrets.
#pragma once

#include "base/result.hpp"
#include "node/config/setting_value.hpp"
#include "node/config/settings.hpp"

#include <string>
#include <string_view>

namespace posthorn {

inline constexpr std::string_view process_table_name = "workers.process";

[[nodiscard]] result<process_setting> read_process_setting(const found_value& table);

// Returns an inline table on one line, with the environment.
[[nodiscard]] std::string process_as_inline_table(const process_setting& process);

// Returns a section for --print-config, without the values of the environment.
[[nodiscard]] std::string process_as_section(const process_setting& process);

}  // namespace posthorn

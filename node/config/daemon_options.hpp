// The options of posthornd's command line. A program with a service has some more.
//
// Threads   plain values.
#pragma once

#include "base/result.hpp"
#include "node/config/settings.hpp"

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

struct daemon_options {
  enum class action { run, help, help_all, version, print_config, test_server };
  action what = action::run;
  std::optional<std::string> config_file;
  std::optional<std::string> worker_url;                      // empty if --worker has no value
  std::optional<std::string> check_source;                    // the value of --check
  std::vector<std::pair<std::string, std::string>> settings;  // flag and value
};

// The arguments without the program's name. An error is one line for the operator.
[[nodiscard]] result<daemon_options> parse_daemon_options(const std::vector<std::string>& arguments,
                                                          const program_description& program = {});

// For posthornd, it fits a screen of 40 lines by 80 columns, unless all settings are to be in it.
[[nodiscard]] std::string daemon_help(bool is_whole = false, const program_description& program = {});

}  // namespace posthorn

// Formats a plan and a backlog, for a terminal and for --json. Neither form contains a password or its hash.
//
// Threads   pure functions.
#pragma once

#include "cli/migrate/backlog.hpp"
#include "cli/migrate/plan.hpp"
#include "cli/terminal/terminal.hpp"

namespace posthorn::migration {

// Without `lists_all`, long lists are cut, and objects that need no attention are only counted.
[[nodiscard]] std::string plan_text(const plan& planned, const terminal& screen, bool lists_all);
[[nodiscard]] json::object plan_json(const plan& planned);
[[nodiscard]] std::string backlog_text(const backlog& now, const terminal& screen, bool lists_all);
[[nodiscard]] json::object backlog_json(const backlog& now);
// A blank line, the title, and the indented lines. It is empty if there are no lines.
[[nodiscard]] std::string titled_list(const std::string& title, const std::vector<std::string>& lines,
                                      bool lists_all);
[[nodiscard]] json::array json_list(const std::vector<std::string>& lines);

}  // namespace posthorn::migration

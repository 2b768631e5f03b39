#include "node/daemon.hpp"

#include "base/version.hpp"
#include "node/config/daemon_options.hpp"
#include "node/exit_code.hpp"
#include "node/run.hpp"
#include "node/standard_output.hpp"
#include "node/test_server/test_server.hpp"

#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <iostream>

namespace posthorn {
namespace {

// Returns only if it fails, and says why. The program's own path keeps the name of the process; the link serves when an
// upgrade has replaced that file.
std::string execute_anew(const char* const* argv) {
  const std::filesystem::path link = "/proc/self/exe";
  std::error_code ignored;
  for (const auto& program : {std::filesystem::read_symlink(link, ignored), link})
    ::execv(program.c_str(), const_cast<char* const*>(argv));
  return "cannot restart itself: " + std::generic_category().message(errno) + "; start it again";
}

}  // namespace

int run_daemon(int argc, const char* const* argv, const fault_plan& faults, const node_addition& add) {
  const auto print = [](const std::string& text) {
    const standard_output checked;
    std::cout << text;
    return finish_output(std::cout, std::cerr, "posthornd", to_int(exit_code::ok));
  };
  const auto fail = [](exit_code code, std::string_view text) {
    std::cerr << "posthornd: " << text << '\n';
    return to_int(code);
  };
  const auto options = parse_daemon_options({argv + 1, argv + argc});
  if (!options) return fail(exit_code::usage, options.error().text);
  using action = daemon_options::action;
  if (options->what == action::help || options->what == action::help_all) {
    return print(daemon_help(options->what == action::help_all));
  }
  if (options->what == action::version) return print("posthornd " + std::string{product_version} + '\n');
  if (options->what == action::test_server) return to_int(test_server::serve_standard_streams());

  auto sources = sources_of_process();
  if (options->config_file) sources.file = *options->config_file;
  sources.command_line = options->settings;
  const auto effective = load_settings(sources);
  if (!effective) {
    // There is one line for each mistake, and it says where the mistake is.
    std::cerr << effective.error().text << '\n';
    return to_int(exit_code::bad_config);
  }
  if (options->what == action::print_config) return print(print_config(*effective));
  const auto code = run_node(
      effective->values, [sources] { return load_settings(sources); }, faults, add);
  return code ? *code : fail(exit_code::unavailable, execute_anew(argv));
}

}  // namespace posthorn

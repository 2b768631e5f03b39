#include "node/daemon.hpp"

#include "base/version.hpp"
#include "node/config/daemon_options.hpp"
#include "node/exit_code.hpp"
#include "node/run.hpp"
#include "node/standard_output.hpp"
#include "node/start_failure.hpp"
#include "node/test_server/test_server.hpp"
#include "node/worker_mode.hpp"

#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <iostream>

namespace posthorn {
namespace {

// Returns only if it fails, and says why. The program's own path keeps the name of the process; the link serves when an
// upgrade has replaced that file.
std::string execute_anew(const char* const* argv) {
  // The buffered output of the program would be lost.
  std::cout.flush();
  std::fflush(stdout);
  const std::filesystem::path link = "/proc/self/exe";
  std::error_code ignored;
  for (const auto& program : {std::filesystem::read_symlink(link, ignored), link})
    ::execv(program.c_str(), const_cast<char* const*>(argv));
  return "cannot restart itself: " + std::generic_category().message(errno) + "; start it again";
}

int print_output(const program_description& program, const std::string& text) {
  const standard_output checked;
  std::cout << text;
  return finish_output(std::cout, std::cerr, program.name, to_int(exit_code::ok));
}

int print_failure(const program_description& program, exit_code code, std::string_view text) {
  std::cerr << program.name << ": " << text << '\n';
  return to_int(code);
}

std::string version_line_of(const program_description& program) {
  const std::string ours{product_version};
  if (!program.has_service()) return program.name + ' ' + ours + '\n';
  return program.name + (program.version.empty() ? "" : ' ' + program.version) + " (Posthorn " + ours + ")\n";
}

int run_deploy_check(const node_program& program, const std::string& source) {
  const standard_output checked;
  const auto code = program.check(source) ? exit_code::ok : exit_code::check_failed;
  return finish_output(std::cout, std::cerr, program.description.name, to_int(code));
}

// Returns nullopt if the program has to execute itself again.
std::optional<int> run_with_settings(const daemon_options& options, const node_program& program,
                                     const fault_plan& faults) {
  const auto& about = program.description;
  auto sources = sources_of_process();
  if (options.config_file) sources.file = *options.config_file;
  sources.command_line = options.settings;
  sources.program = about;
  sources.is_for_worker = options.worker_url || options.check_source;
  const settings_reader read = [&sources] { return load_settings(sources); };
  const auto effective = read();
  if (!effective) {
    // There is one line for each mistake, and it says where the mistake is.
    std::cerr << effective.error().text << '\n';
    return to_int(exit_code::bad_config);
  }
  if (options.what == daemon_options::action::print_config)
    return print_output(about, print_config(*effective));
  const auto& chosen = effective->values;
  if (const auto prepared = about.has_service() ? program.prepare(chosen) : result<void>{}; !prepared) {
    node_log log{std::cerr, chosen.level, chosen.format};
    report_failure(chosen, log, prepared.error().text);
    return to_int(exit_code::bad_config);
  }
  if (options.check_source) return run_deploy_check(program, *options.check_source);
  if (options.worker_url) return to_int(run_as_worker(*options.worker_url, chosen, read, program));
  if (about.has_service() && sources.environment.contains("POSTHORN_PROCESS"))
    return print_failure(about, exit_code::usage,
                         "a node has started this program as a worker process: add --worker");
  return run_node(chosen, read, faults, program);
}

}  // namespace

int run_program(int argc, const char* const* argv, const node_program& program, const fault_plan& faults) {
  const auto& about = program.description;
  const std::vector<std::string> arguments{argv + 1, argv + argc};
  const auto options = parse_daemon_options(arguments, about);
  if (!options) return print_failure(about, exit_code::usage, options.error().text);
  using action = daemon_options::action;
  if (options->what == action::help || options->what == action::help_all)
    return print_output(about, daemon_help(options->what == action::help_all, about));
  if (options->what == action::version) return print_output(about, version_line_of(about));
  if (options->what == action::test_server) return to_int(test_server::serve_standard_streams());
  const auto code = run_with_settings(*options, program, faults);
  if (code) return *code;
  // A caller may have built `argv` itself, without the null pointer at its end.
  std::vector<const char*> terminated{argv, argv + argc};
  terminated.push_back(nullptr);
  return print_failure(about, exit_code::unavailable, execute_anew(terminated.data()));
}

int run_daemon(int argc, const char* const* argv, const fault_plan& faults, const node_addition& add) {
  node_program program;
  if (add) program.start = [&add](const node_handles& handles) { return add(handles.running); };
  return run_program(argc, argv, program, faults);
}

}  // namespace posthorn

// posthorn support-bundle FILE: collects the state of a node or cluster for a bug report.
#include "base/json_text.hpp"
#include "cli/command.hpp"
#include "cli/support/bundle_collector.hpp"
#include "cli/verb.hpp"
#include "node/admin_token.hpp"
#include "node/private_file.hpp"

#include <unistd.h>
#include <CLI/CLI.hpp>

#include <cerrno>
#include <filesystem>
#include <string>
#include <system_error>

namespace posthorn {
namespace {

struct support_bundle_options {
  std::string file;
  bool keeps_error_texts = false;
  const CLI::App* program = nullptr;
};

result<void> check_bundle_target(const std::string& file, bool is_json) {
  if (file == "-") {
    if (is_json) return refused("--json needs standard output: give a file name instead of -");
    if (::isatty(STDOUT_FILENO) != 0)
      return refused("the bundle is binary: redirect it, or give a file name");
    return {};
  }
  if (file.empty()) return refused("the file name is empty");
  std::error_code ignored;
  if (std::filesystem::exists(file, ignored)) return refused(file + " already exists: choose another name");
  if (::access(std::filesystem::absolute(file, ignored).parent_path().c_str(), W_OK) == 0) return {};
  const auto cause = std::generic_category().message(errno);
  return refused("cannot write " + file + ": " + cause);
}

// Returns an empty string if the directory that the command has guessed may belong to another node.
std::string bundled_data_dir(const node_access& access, const CLI::App& program) {
  if (program.count("--data-dir") != 0) return program.get_option("--data-dir")->as<std::string>();
  if (access.data_dir.empty() || access.follows_data_dir) return access.data_dir;
  const auto token = read_admin_token(access.data_dir);
  std::error_code ignored;
  const bool is_meant = token ? is_url_of(*token, access.url)
                              : access.is_url_default && std::filesystem::exists(access.data_dir, ignored);
  return is_meant ? access.data_dir : std::string{};
}

void report_support_bundle(const command_context& context, const support_bundle_options& options,
                           const collected_bundle& bundle) {
  if (context.is_json) {
    context.out << json_text(boost::json::object{{"file", options.file},
                                                 {"bytes", bundle.archive.size()},
                                                 {"complete", bundle.gaps.empty()}})
                << '\n';
  } else if (!context.is_quiet) {
    context.out << "Wrote " << printable(options.file)
                << ", a .tar.gz archive. It contains names and addresses"
                << (options.keeps_error_texts ? ", and error texts that may quote messages or secrets.\n"
                                              : ", but no secrets or message bodies.\n")
                << "The nodes' logs are not included.\n";
  }
}

exit_code write_support_bundle(const command_context& context, const support_bundle_options& options) {
  if (const auto usable = check_bundle_target(options.file, context.is_json); !usable)
    return context.fail(usable.error());
  const auto bundle =
      collect_support_bundle({context.node_failure ? result<node_access>{*context.node_failure}
                                                   : result<node_access>{context.access},
                              bundled_data_dir(context.access, *options.program), options.keeps_error_texts});
  for (const auto& gap : bundle.gaps) context.err << printable(gap) << '\n';
  if (options.file == "-") {
    context.out << bundle.archive;
  } else if (const auto written = write_private_file(options.file, bundle.archive)) {
    report_support_bundle(context, options, bundle);
  } else {
    return context.fail(written.error());
  }
  return bundle.failure ? context.fail(*bundle.failure) : exit_code::ok;
}

}  // namespace

void add_support_bundle(CLI::App& app, command_context& context) {
  const auto [command, options] = add_verb<support_bundle_options>(
      app, context, "support-bundle", "Collect the state of all nodes, without secrets or message bodies",
      write_support_bundle);
  options->program = &app;
  command->add_option("FILE", options->file, "The new .tar.gz archive, or - for standard output")->required();
  command->add_flag("--error-texts", options->keeps_error_texts,
                    "Include error texts; they may quote secrets");
}

}  // namespace posthorn

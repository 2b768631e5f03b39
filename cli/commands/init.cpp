// posthorn init: a settings file in which every setting stands as a comment, with its default.
#include "cli/command.hpp"
#include "node/sample_settings.hpp"

#include <CLI/CLI.hpp>

#include <cerrno>
#include <cstdio>
#include <memory>
#include <string>
#include <string_view>
#include <system_error>

namespace posthorn {
namespace {

exit_code write_settings(const command_context& context, const std::string& path) {
  const auto failed = [&] {
    return context.fail(
        refused("cannot write " + path + ": " + std::error_code{errno, std::generic_category()}.message()));
  };
  // "x": what somebody has written is never replaced, however close two calls are.
  std::FILE* const file = std::fopen(path.c_str(), "wxe");
  if (file == nullptr && errno == EEXIST)
    return context.fail(refused(path + " already exists: choose another file name"));
  if (file == nullptr) return failed();
  const auto text = std::string_view{sample_settings};
  const auto written = std::fwrite(text.data(), 1, text.size(), file);
  if (std::fclose(file) != 0 || written != text.size()) {
    const auto failure = failed();
    std::remove(path.c_str());
    return failure;
  }
  context.out << "Every setting is in " << printable(path)
              << ", as a comment with its default. To start a node with it:\n\n"
              << "  posthornd --config " << printable(path) << '\n';
  return exit_code::ok;
}

}  // namespace

void add_init(CLI::App& app, command_context& context) {
  auto* command = app.add_subcommand("init", "Write a configuration file with all the defaults");
  const auto path = std::make_shared<std::string>("posthorn.toml");
  command->add_option("FILE", *path, "A new file (posthorn.toml)")->option_text(" ");
  command->callback(
      [&context, path] { context.action = [&context, path] { return write_settings(context, *path); }; });
}

}  // namespace posthorn

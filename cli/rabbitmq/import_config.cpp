// posthorn import-config: a rabbitmq.conf as a configuration file of posthornd, and a list of what it cannot have.
#include "cli/command.hpp"
#include "cli/terminal/text_table.hpp"
#include "node/config/rabbitmq_config.hpp"
#include "node/private_file.hpp"

#include <CLI/CLI.hpp>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>

#include <cstdlib>
#include <memory>
#include <string>

namespace posthorn {
namespace {

namespace json = boost::json;

struct import_options {
  std::string from, to, advanced;
};

std::string as_json(const imported_config& imported) {
  json::object out;
  out["settings"] = imported.toml;
  json::array rest;
  for (const auto& one : imported.rest) {
    rest.push_back(json::object{{"line", one.line}, {"key", one.key}, {"reason", one.why}});
  }
  out["left_out"] = std::move(rest);
  return json::serialize(out) + '\n';
}

void tell_rest(const command_context& context, const import_options& options,
               const imported_config& imported) {
  const auto count = imported.rest.size();
  if (count == 0) return;
  context.err << "posthorn: of " << with_thousands(imported.taken + count) << " settings in "
              << printable(options.from) << ", " << with_thousands(count)
              << (count == 1 ? " was skipped:\n" : " were skipped:\n");
  for (const auto& one : imported.rest) {
    context.err << (one.line == 0 ? "  " : "  line " + std::to_string(one.line) + ": ") << printable(one.key)
                << "\n    " << printable(one.why) << '\n';
  }
}

exit_code import_config(const command_context& context, const import_options& options) {
  const auto bytes = whole_input(options.from);
  if (!bytes) return context.fail(bytes.error());
  std::optional<std::string> advanced;
  if (!options.advanced.empty()) {
    const auto content = whole_input(options.advanced);
    if (!content) return context.fail(content.error());
    advanced = *content;
  }
  const auto imported =
      import_rabbitmq_config(*bytes, advanced, [](const char* name) { return std::getenv(name); });
  if (!imported) return context.fail(refused(options.from + ": " + imported.error().text));
  if (context.is_json) {
    context.out << as_json(*imported);
    return exit_code::ok;
  }
  tell_rest(context, options, *imported);
  if (imported->taken == 0)
    return context.fail(refused(options.from + " contains no setting that posthornd supports"));
  if (options.to.empty()) {
    context.out << imported->toml;
    return exit_code::ok;
  }
  if (const auto written = write_private_file(options.to, imported->toml); !written)
    return context.fail(written.error());
  context.out << "wrote " << printable(options.to) << ": start with `posthornd --config "
              << printable(options.to) << "`\n";
  return exit_code::ok;
}

}  // namespace

void add_import_config(CLI::App& app, command_context& context) {
  auto* command = app.add_subcommand("import-config", "Convert a rabbitmq.conf to a posthornd configuration");
  command->group("");  // posthornd names it to whoever gives it such a file
  const auto options = std::make_shared<import_options>();
  command->add_option("FILE", options->from, "The rabbitmq.conf; -: standard input")
      ->required()
      ->option_text(" ");
  command->add_option("TARGET", options->to, "Output file (standard output)")->option_text(" ");
  command->add_option("--advanced", options->advanced, "The advanced.config, for its LDAP queries")
      ->option_text("FILE");
  command->callback([&context, options] {
    context.action = [&context, options] { return import_config(context, *options); };
  });
}

}  // namespace posthorn

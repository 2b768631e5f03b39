// posthorn types: writes typed stubs for the kinds of a running cluster.
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "cli/types/stub_model.hpp"
#include "cli/verb.hpp"

#include <algorithm>
#include <string>
#include <vector>

namespace posthorn {
namespace {

struct types_options {
  bool is_typescript = false, is_python = false;
  std::vector<std::string> kinds;
};

exit_code run_types(const command_context& c, const types_options& o) {
  if (o.is_typescript == o.is_python || c.is_json) {
    c.err << "posthorn: types needs either --ts or --py, and has no --json; see `posthorn types --help`\n";
    return exit_code::wrong_usage;
  }
  const auto came = http_order_ok(c.access, {"GET", "/actors/openapi.json"});
  const auto document = came ? json_value(came->body) : came.error();
  if (!document) return c.fail(document.error());
  if (!came->warnings.empty()) c.err << "posthorn: warning: " << printable(came->warnings) << '\n';
  const auto cluster = stubs::read_model(*document, o.kinds);
  for (const auto& name : o.kinds) {
    if (std::ranges::count(cluster.kinds, name, &stubs::kind::name) == 0)
      return c.fail(
          refused("the node describes no kind " + in_quotes(name) + ": leave it out to see all kinds"));
  }
  if (cluster.kinds.empty()) return c.fail(refused("the node describes no kinds: start a service first"));
  c.out << (o.is_python ? stubs::python_of(cluster) : stubs::typescript_of(cluster));
  return exit_code::ok;
}

}  // namespace

void add_types(CLI::App& app, command_context& context) {
  const auto [command, options] =
      add_verb(app, context, "types", "Print typed stubs for actors, workflows and activities", run_types);
  command->add_option("KIND", options->kinds, "Only these kinds (all)")->option_text("...");
  command->add_flag("--ts", options->is_typescript, "Print a TypeScript module");
  command->add_flag("--py", options->is_python, "Print a Python module");
}

}  // namespace posthorn

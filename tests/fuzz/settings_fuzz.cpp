// A node's settings. The first byte selects the source: a `t`oml file, `e`nvironment variables with one NAME=VALUE in
// each line, or a `r`abbitmq.conf, which a zero byte and an advanced.config may follow.
//
// Invariants:
//   1. What --print-config writes has the same values when it is read again.
//   2. What import-config writes is valid TOML.
#include "base/readable_text.hpp"
#include "cli/support/allow_lists.hpp"
#include "node/config/added_settings.hpp"
#include "node/config/rabbitmq_config.hpp"
#include "node/config/setting_value.hpp"
#include "node/config/settings_file.hpp"
#include "tests/fuzz/invariant.hpp"

#include <sstream>

using namespace posthorn;
using namespace posthorn::fuzz;

namespace {

// The program has a setting of each type. It has no secret, because an input could then name any file.
setting_sources program_sources() {
  setting_sources sources;
  sources.program.added = declare_settings({{"app", "text", "", std::string{}},
                                            {"app", "flag", "", false},
                                            {"app", "count", "", std::int64_t{0}},
                                            {"app", "rate", "", 0.5},
                                            {"app", "time", "", std::chrono::milliseconds{1}},
                                            {"app", "list", "", std::vector<std::string>{}}})
                              .value();
  return sources;
}

// Unlike `load_settings`, this does not miss the passwords that a printed file leaves out.
result<settings> read_file(std::string_view text) {
  static const auto defaults = load_settings(program_sources()).value();
  auto read = defaults;
  setting_faults wrong;
  apply_file(text, "posthorn.toml", read, wrong);
  if (wrong.any()) return std::move(wrong).as_error();
  return read.values;
}

void check_round_trip(const result<effective_settings>& loaded) {
  if (!is_accepted(loaded)) return;
  const auto again = read_file(print_config(*loaded));
  if (!again) return require(false, again.error().text.c_str());
  for (const auto* row : changed_settings(loaded->values, *again)) {
    require(std::holds_alternative<std::optional<secret> settings::*>(row->member) ||
                shown_value(*row, loaded->values) == shown_value(*row, *again),
            (row->name() + " survives a round trip").c_str());
  }
}

setting_sources environment_of(std::string_view input) {
  auto sources = program_sources();
  std::istringstream lines{std::string{input.substr(0, input.find('\0'))}};
  for (std::string name, value; std::getline(lines, name, '=') && std::getline(lines, value);)
    sources.environment[name] = value;
  return sources;
}

void check_environment(std::string_view input) {
  const auto loaded = load_settings(environment_of(input));
  // A path may contain any byte, but TOML only UTF-8.
  if (is_accepted(loaded) && is_utf8(input)) check_round_trip(loaded);
}

void check_import(std::string_view input) {
  const auto end = input.find('\0');
  std::optional<std::string> advanced;
  if (end != std::string_view::npos) advanced = input.substr(end + 1);
  const auto imported = import_rabbitmq_config(input.substr(0, end), advanced);
  if (!is_accepted(imported)) return;
  if (const auto read = read_file(imported->toml); !read)
    require(read.error().text.find(": invalid TOML: ") == std::string::npos, read.error().text.c_str());
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size == 0) return 0;
  const std::string_view input{reinterpret_cast<const char*>(data) + 1, size - 1};
  switch (data[0]) {
    case 't': check_round_trip(load_settings(program_sources(), input, "posthorn.toml")); break;
    case 'e': check_environment(input); break;
    case 'r': check_import(input); break;
    case 'b': (void)allowed_settings(input); break;
    default: break;
  }
  return 0;
}

// posthorn new: writes a service with a test, a systemd unit and container files, from cli/templates.
#include "base/version.hpp"
#include "cli/command.hpp"
#include "cli/templates/template_files.hpp"

#include <CLI/CLI.hpp>

#include <algorithm>
#include <cctype>
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <map>
#include <memory>
#include <random>
#include <set>
#include <sstream>
#include <string>
#include <string_view>

namespace posthorn {
namespace {

namespace fs = std::filesystem;

using placeholder_values = std::map<std::string_view, std::string>;

bool has_clang() {
  const char* const path = std::getenv("PATH");
  std::istringstream folders{path == nullptr ? "" : path};
  std::error_code ignored;
  for (std::string folder; std::getline(folders, folder, ':');) {
    if (fs::is_regular_file(fs::path{folder} / "clang++", ignored)) return true;
  }
  return false;
}

// The ids of message types derive from this one, so two services must not share it. Its top bit must be set.
std::string new_schema_id() {
  std::random_device source;
  std::ostringstream id;
  id << "@0x" << std::hex << std::uniform_int_distribution<std::uint64_t>{1ULL << 63U}(source);
  return id.str();
}

std::string fill_template(std::string_view pattern, const placeholder_values& values) {
  std::string text{pattern};
  for (const auto& [mark, value] : values) {
    for (auto at = text.find(mark); at != std::string::npos; at = text.find(mark, at + value.size()))
      text.replace(at, mark.size(), value);
  }
  return text;
}

std::string first_steps(const std::string& language) {
  if (language == "ts") {
    return "  npm install /path/to/packages/posthorn-*.tgz\n  npm run dev\n\n"
           "Posthorn's docs/start/installing.md describes these packages.\n";
  }
  if (language == "python") {
    return "  pip install /path/to/packages/posthorn_*.whl\n  python -m posthorn dev app.py\n\n"
           "Use a virtual environment. Posthorn's docs/start/installing.md describes these packages.\n";
  }
  std::string steps = "  @MESON_SETUP@ && ninja -C build all test\n  ./build/@NAME@\n\n";
  if (!has_clang())
    steps += "If your compiler is g++ 12, install clang++: workflows do not compile with g++ 12.\n";
  return steps;
}

result<void> check_project_name(const std::string& name, const std::string& language) {
  const auto invalid = [&](const std::string& why) {
    return refused("'" + printable(name) + "' cannot be the name of a service: " + why);
  };
  const auto is_allowed = [](unsigned char c) { return std::isalnum(c) != 0 || c == '-' || c == '_'; };
  if (name.empty() || std::isalpha(static_cast<unsigned char>(name.front())) == 0 ||
      !std::all_of(name.begin(), name.end(), is_allowed))
    return invalid("use letters, digits, '-' and '_', and begin with a letter");
  if (name == "posthorn" || name == "posthornd") return invalid("its files would replace Posthorn's own");
  const std::set<std::string_view> meson_targets{"all",  "benchmark", "clean", "coverage",
                                                 "dist", "install",   "test",  "uninstall"};
  if (language == "cpp" && meson_targets.contains(name)) return invalid("Meson reserves it");
  return {};
}

result<void> write_project(const fs::path& place, const std::string& language,
                           const placeholder_values& values) {
  std::error_code failed;
  fs::create_directories(place, failed);
  if (failed) return refused("cannot create " + place.string() + ": " + failed.message());
  for (const auto& file : template_files) {
    if (file.language != language) continue;
    const auto path = place / fill_template(file.name, values);
    fs::create_directories(path.parent_path(), failed);
    if (failed) return refused("cannot create " + path.parent_path().string() + ": " + failed.message());
    std::ofstream out{path, std::ios::binary};
    out << fill_template(file.text, values);
    if (!out.flush()) return refused("cannot write " + path.string());
  }
  return {};
}

exit_code make_service(const command_context& context, const fs::path& place, const std::string& language) {
  const auto wrong = [&](const std::string& why) {
    context.err << "posthorn: " << why << '\n';
    return exit_code::wrong_usage;
  };
  const auto name = (place.has_filename() ? place : place.parent_path()).filename().string();
  if (const auto checked = check_project_name(name, language); !checked) return wrong(checked.error().text);
  std::error_code failed;
  if (fs::exists(place, failed) && !fs::is_empty(place, failed))
    return wrong(printable(place.string()) + " is there already, and is not empty: name a new directory");
  const placeholder_values values{
      {"@NAME@", name},
      {"@VERSION@", std::string{product_version}},
      {"@SCHEMA_ID@", new_schema_id()},
      {"@MESON_SETUP@", has_clang() ? "CXX=clang++ meson setup build" : "meson setup build"}};
  if (const auto written = write_project(place, language, values); !written)
    return context.fail(written.error());
  context.out << "A service is in " << printable(place.string()) << ". It builds and runs like this:\n\n  cd "
              << printable(place.string()) << '\n'
              << fill_template(first_steps(language), values)
              << "README.md shows how to call it, and how to deploy it with systemd or as a container.\n";
  return exit_code::ok;
}

}  // namespace

void add_new(CLI::App& app, command_context& context) {
  auto* command = app.add_subcommand("new", "Create a C++, TypeScript or Python service");
  const auto place = std::make_shared<std::string>();
  command->add_option("DIR", *place, "A new directory, named as the service")->required()->option_text(" ");
  const auto language = std::make_shared<std::string>("cpp");
  command->add_option("--lang", *language, "cpp, python, or ts for TypeScript (cpp)")
      ->check(CLI::IsMember({"cpp", "python", "ts"}))
      ->option_text("LANGUAGE");
  command->callback([&context, place, language] {
    context.action = [&context, place, language] { return make_service(context, *place, *language); };
  });
}

}  // namespace posthorn

#include "cli/usage_error.hpp"

#include "cli/rabbitmq/rabbitmqctl_syntax.hpp"

#include <CLI/CLI.hpp>

#include <algorithm>

namespace posthorn {

namespace {

std::vector<std::string> commands_of(const CLI::App& of, bool with_hidden) {
  std::vector<std::string> out;
  for (const auto* each : of.get_subcommands(nullptr)) {
    if (with_hidden || !each->get_group().empty()) out.push_back(each->get_name());
  }
  if (with_hidden && of.get_parent() == nullptr) {
    for (const auto& word : translated_words()) out.push_back(word);
  }
  return out;
}

std::vector<std::string> options_of(const CLI::App* of) {
  std::vector<std::string> out;
  for (; of != nullptr; of = of->get_parent()) {
    for (const auto* each : of->get_options(nullptr)) {
      for (const auto& name : each->get_lnames()) out.push_back("--" + name);
    }
  }
  return out;
}

std::string listed(const std::vector<std::string>& words) {
  std::string out;
  for (const auto& word : words) out += (out.empty() ? "" : ", ") + word;
  return out;
}

std::string perhaps(std::string_view meant, const std::string& path) {
  const auto help = "`" + path + " --help`\n";
  return meant.empty() ? "; see " + help : ", did you mean '" + std::string{meant} + "'? See " + help;
}

}  // namespace

std::string usage_error(const CLI::App& app, const CLI::ParseError& failure) {
  const CLI::App* at = &app;
  std::string path = app.get_name();
  for (auto inner = at->get_subcommands(); !inner.empty(); inner = at->get_subcommands()) {
    at = inner.back();
    path += " " + at->get_name();
  }
  const auto commands = commands_of(*at, true);
  const auto rest = app.remaining(true);
  const auto is_option = [](const std::string& word) { return word.size() > 1 && word.front() == '-'; };
  const auto word = std::find_if_not(rest.begin(), rest.end(), is_option);
  const bool is_extra = failure.get_exit_code() == static_cast<int>(CLI::ExitCodes::ExtrasError);
  const bool is_missing = failure.get_exit_code() == static_cast<int>(CLI::ExitCodes::RequiredError);
  if (!is_extra && !is_missing) return "posthorn: " + std::string{failure.what()} + perhaps({}, path);
  if (!commands.empty()) {
    // The word after an unknown option may be its value.
    if (word != rest.end() && (word == rest.begin() || rest.front() == "--")) {
      return "posthorn: unknown command '" + *word + "'" + perhaps(closest_word(*word, commands), path);
    }
    if (rest.empty())
      return "posthorn: `" + path + "` needs a command: " + listed(commands_of(*at, false)) +
             perhaps({}, path);
  }
  const auto option = std::find_if(rest.begin(), rest.end(), is_option);
  const auto name = option == rest.end() ? std::string{} : option->substr(0, option->find('='));
  const std::string meant{closest_word(name, options_of(at))};
  // A password may begin with a dash, or have been split at a space.
  if (is_extra && at->get_option_no_throw("PASSWORD") != nullptr)
    return "posthorn: unexpected argument, which is not shown because it may be a password" +
           perhaps(meant, path);
  if (!name.empty()) return "posthorn: unknown option '" + name + "'" + perhaps(meant, path);
  if (word != rest.end()) return "posthorn: unexpected argument '" + *word + "'" + perhaps({}, path);
  return "posthorn: " + std::string{failure.what()} + perhaps({}, path);
}

}  // namespace posthorn

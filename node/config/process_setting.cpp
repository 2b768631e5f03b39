#include "node/config/process_setting.hpp"

#include "base/quantity.hpp"

#include <algorithm>
#include <cctype>
#include <chrono>
#include <cstdint>
#include <optional>
#include <variant>

namespace posthorn {
namespace {

bool read_c_string(const found_value& found, std::string& out) {
  if (found.text() == nullptr || found.text()->find('\0') != std::string::npos) return false;
  out = *found.text();
  return true;
}

bool read_process_name(const found_value& found, std::string& out) {
  const auto is_allowed = [](unsigned char c) { return std::isalnum(c) != 0 || c == '-' || c == '_'; };
  return read_c_string(found, out) && !out.empty() && out.size() <= 64 &&
         std::ranges::all_of(out, is_allowed);
}

bool read_process_command(const found_value& found, process_setting& out) {
  if (!found.is_array() || found.children.empty()) return false;
  for (const auto& word : found.children) {
    if (!read_c_string(word, out.command.emplace_back())) return false;
  }
  return !out.command.front().empty();
}

bool read_process_environment(const found_value& found, process_setting& out) {
  for (const auto& one : found.children) {
    if (one.key.empty() || one.key.find_first_of(std::string_view{"=\0", 2}) != std::string::npos)
      return false;
    if (!read_c_string(one, out.environment[one.key])) return false;
  }
  return found.is_table;
}

bool read_process_number(const found_value& found, std::int64_t min, std::int64_t max, std::uint32_t& out) {
  const auto* const number = std::get_if<std::int64_t>(&found.value);
  if (number == nullptr || *number < min || *number > max) return false;
  out = static_cast<std::uint32_t>(*number);
  return true;
}

bool read_process_time(const found_value& found, std::chrono::milliseconds max,
                       std::chrono::milliseconds& out) {
  const auto time = found.text() == nullptr ? std::nullopt : duration_from(*found.text());
  if (!time || time->count() <= 0 || *time > max) return false;
  out = *time;
  return true;
}

bool read_process_memory(const found_value& found, std::uint64_t& out) {
  if (found.text() == nullptr) return false;
  if (*found.text() == "none") return true;
  out = size_from(*found.text()).value_or(0);
  return out >= 1'000'000;
}

result<void> set_process_key(process_setting& out, const found_value& found) {
  const auto& key = found.key;
  const auto check = [&key](bool is_valid, const char* expected) -> result<void> {
    if (is_valid) return {};
    return refused(key + ": expected " + expected);
  };
  if (key == "name") return check(read_process_name(found, out.name), "1 to 64 letters, digits, '-' and '_'");
  if (key == "command")
    return check(read_process_command(found, out), R"(a list of strings, such as ["python3", "app.py"])");
  if (key == "directory")
    return check(read_c_string(found, out.directory) && !out.directory.empty(), "a path");
  if (key == "environment")
    return check(read_process_environment(found, out), R"(a table of strings, such as { PORT = "80" })");
  if (key == "count") return check(read_process_number(found, 1, 256, out.count), "a number from 1 to 256");
  if (key == "max_restarts")
    return check(read_process_number(found, 4, 1000, out.max_restarts),
                 "a number from 4 to 1000, because one poison message costs 4 restarts");
  if (key == "max_restart_delay")
    return check(read_process_time(found, std::chrono::minutes{1}, out.max_restart_delay),
                 R"(a time from "1 ms" to "1 min")");
  if (key == "stop_timeout")
    return check(read_process_time(found, std::chrono::hours{1}, out.stop_timeout),
                 R"(a time from "1 ms" to "1 h")");
  if (key == "max_memory")
    return check(read_process_memory(found, out.max_memory), R"("none", or a size of at least "1 MB")");
  return refused("unknown key " + toml_string(key) +
                 ": a process has name, command, directory, environment, count, max_memory, max_restarts, "
                 "max_restart_delay and stop_timeout");
}

// Each key is followed by `end`. The environment is left out.
std::string process_keys_as_toml(const process_setting& process, const char* end) {
  std::string command;
  for (const auto& word : process.command) command += (command.empty() ? "" : ", ") + toml_string(word);
  std::string out;
  const auto add = [&out, end](const std::string& key, const std::string& value) {
    out += key + " = " + value + end;
  };
  add("name", toml_string(process.name));
  add("command", '[' + command + ']');
  add("directory", toml_string(process.directory));
  add("count", std::to_string(process.count));
  add("max_memory", toml_string(process.max_memory == 0 ? "none" : size_text(process.max_memory)));
  add("max_restarts", std::to_string(process.max_restarts));
  add("max_restart_delay", toml_string(duration_text(process.max_restart_delay)));
  add("stop_timeout", toml_string(duration_text(process.stop_timeout)));
  return out;
}

}  // namespace

result<process_setting> read_process_setting(const found_value& table) {
  if (!table.is_table) return refused("expected a table with name and command");
  process_setting out;
  for (const auto& one : table.children) {
    if (auto set = set_process_key(out, one); !set) return set.error();
  }
  if (out.name.empty()) return refused(R"(name is missing: add name = "NAME")");
  if (out.command.empty()) return refused(R"(command is missing: add command = ["PROGRAM", "ARGUMENT"])");
  return out;
}

std::string process_as_inline_table(const process_setting& process) {
  std::string variables;
  for (const auto& [name, value] : process.environment)
    variables += (variables.empty() ? "" : ", ") + toml_string(name) + " = " + toml_string(value);
  return '{' + process_keys_as_toml(process, ", ") + "environment = {" + variables + "}}";
}

std::string process_as_section(const process_setting& process) {
  auto out = "\n[[" + std::string{process_table_name} + "]]\n" + process_keys_as_toml(process, "\n");
  for (const auto& [name, value] : process.environment)
    out += "# environment." + toml_string(name) + " is set, and not shown\n";
  return out;
}

}  // namespace posthorn

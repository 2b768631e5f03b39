#include "node/config/settings_given.hpp"

#include "base/secret_file.hpp"
#include "base/typed_text.hpp"
#include "node/config/added_settings.hpp"
#include "node/config/setting_value.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <string_view>

namespace posthorn {

namespace {

// These are meant for the command line tool, or name the file. They are no settings of the node.
constexpr auto other_variables = std::to_array<std::string_view>(
    {"POSTHORN_CONFIG", "POSTHORN_URL", "POSTHORN_USER", "POSTHORN_PASSWORD", "POSTHORN_PASSWORD_FILE",
     "POSTHORN_CA", "POSTHORN_CERTIFICATE", "POSTHORN_KEY", "POSTHORN_TOKEN", "POSTHORN_TOKEN_FILE"});

// Kubernetes gives every container the addresses of the services around it, as POSTHORN_PORT_5672_TCP and alike
// for a service that is called posthorn. These are no settings, and no mistakes.
bool is_service_link(std::string_view variable) {
  return variable.ends_with("_PORT") || variable.find("_PORT_") != std::string_view::npos ||
         variable.ends_with("_SERVICE_HOST") || variable.find("_SERVICE_PORT") != std::string_view::npos;
}

// A first user in the words of RabbitMQ's image; with _FILE behind them, they name a file that holds the value.
constexpr std::array<std::pair<std::string_view, std::string_view>, 3> rabbitmq_variables{{
    {"RABBITMQ_DEFAULT_USER", "access.default_user"},
    {"RABBITMQ_DEFAULT_PASS", "access.default_password"},
    {"RABBITMQ_DEFAULT_VHOST", "access.default_vhost"},
}};

// Returns false unless the variable belongs to a table that the program has added.
bool apply_added_variable(const std::string& variable, const std::string& value, settings& values,
                          setting_faults& wrong) {
  if (values.added.empty() ||
      !(variable.starts_with("POSTHORN_APP_") || variable.starts_with("POSTHORN_WORKER_")))
    return false;
  const origin from{origin_kind::environment, variable};
  if (!apply_added(variable, value_from_text(value), from, values, wrong) && !is_service_link(variable))
    wrong.add("environment: unknown variable " + variable + ": " +
              advice_on_added(variable, from.kind, values));
  return true;
}

}  // namespace

void apply_environment(const std::map<std::string, std::string>& environment, effective_settings& effective,
                       setting_faults& wrong) {
  for (const auto& [variable, value] : environment) {
    if (!variable.starts_with("POSTHORN_") || apply_added_variable(variable, value, effective.values, wrong))
      continue;
    const auto row =
        std::find_if(setting_table().begin(), setting_table().end(),
                     [&name = variable](const setting& candidate) { return candidate.variable() == name; });
    if (row != setting_table().end()) {
      const auto found = value_from_text(value);
      if (assign(*row, found, effective.values)) {
        effective.origins[static_cast<std::size_t>(row - setting_table().begin())] = {
            origin_kind::environment, variable};
      } else {
        wrong.add("environment: " + bad_value(*row, variable, found));
      }
      continue;
    }
    const bool is_ours_otherwise =
        std::find(other_variables.begin(), other_variables.end(), variable) != other_variables.end();
    if (is_ours_otherwise || is_service_link(variable)) continue;
    // A variable of a table that we have is meant for us. One of another table only if it is nearly a known one:
    // the prefix may well be somebody else's too.
    const bool is_ours = std::any_of(
        setting_table().begin(), setting_table().end(), [&name = variable](const setting& candidate) {
          return name.starts_with("POSTHORN_" + in_capitals(candidate.table) + '_');
        });
    const auto near =
        nearest_setting(variable, [](const setting& candidate) { return candidate.variable(); });
    if (near && (is_ours || letters_between(*near, variable) <= 2)) {
      wrong.add("environment: unknown variable " + variable + ": did you mean " + *near + "?");
    } else if (is_ours) {
      wrong.add("environment: unknown variable " + variable + ": `" + effective.values.program_name +
                " --print-config` shows all settings");
    }
  }
}

void apply_command_line(const std::vector<std::pair<std::string, std::string>>& command_line,
                        effective_settings& effective, setting_faults& wrong) {
  for (const auto& [flag, value] : command_line) {
    if (apply_added(flag, value_from_text(value), {origin_kind::command_line, flag}, effective.values, wrong))
      continue;
    const auto row =
        std::find_if(setting_table().begin(), setting_table().end(),
                     [&name = flag](const setting& candidate) { return candidate.flag == name; });
    if (row == setting_table().end()) {
      const auto near = nearest_setting(flag, [](const setting& candidate) { return candidate.flag; });
      wrong.add("command line: unknown option " + flag + (near ? ": did you mean " + *near + "?" : ""));
      continue;
    }
    const auto found = value_from_text(value);
    if (assign(*row, found, effective.values)) {
      effective.origins[static_cast<std::size_t>(row - setting_table().begin())] = {origin_kind::command_line,
                                                                                    flag};
    } else {
      wrong.add("command line: " + flag + ' ' + found.shown + ": " + rejection_of(*row, found));
    }
  }
}

void apply_rabbitmq_environment(const std::map<std::string, std::string>& environment,
                                effective_settings& effective, setting_faults& wrong) {
  for (const auto& [theirs, ours] : rabbitmq_variables) {
    for (const bool is_file : {true, false}) {
      const auto variable = std::string{theirs} + (is_file ? "_FILE" : "");
      const auto given = environment.find(variable);
      if (given == environment.end() || given->second.empty()) continue;
      std::string name{ours};
      auto value = given->second;
      if (is_file && ours == "access.default_password") {
        name += "_file";
      } else if (is_file) {
        const auto text = read_secret_file(value);
        if (!text) {
          wrong.add("environment: " + variable + ": " + text.error().text);
          continue;
        }
        value = text->reveal();
      }
      const auto row = std::find_if(setting_table().begin(), setting_table().end(),
                                    [&](const setting& candidate) { return candidate.name() == name; });
      if (assign(*row, value_from_text(value), effective.values)) {
        effective.origins[static_cast<std::size_t>(row - setting_table().begin())] = {origin_kind::rabbitmq,
                                                                                      variable};
      } else {
        wrong.add("environment: " + bad_value(*row, variable, value_from_text(value)));
      }
    }
  }
}

}  // namespace posthorn

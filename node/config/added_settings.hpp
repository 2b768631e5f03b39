// The settings that a program with a service adds to those of the node: the tables [app] and [worker]. They have the
// same sources, in the same order.
//
// Threads   pure functions, except that `finish_added_settings` reads files.
#pragma once

#include "node/config/setting_faults.hpp"
#include "node/config/setting_value.hpp"
#include "node/config/settings.hpp"

#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

inline constexpr std::string_view app_table_name = "app", worker_table_name = "worker";

// Checks the declarations, and adds a setting KEY_file after each secret.
[[nodiscard]] result<std::vector<added_setting>> declare_settings(
    const std::vector<program_setting>& declared);

// Returns true if `name` is one of the two tables, or a key in them.
[[nodiscard]] bool is_in_added_table(std::string_view name);

// Sets the setting that its source calls `name`. Returns false if there is none. An invalid value goes to `wrong`.
bool apply_added(std::string_view name, const found_value& found, const origin& from, settings& values,
                 setting_faults& wrong);

// Returns the advice for a `name` that `apply_added` does not know.
[[nodiscard]] std::string advice_on_added(std::string_view name, origin_kind source, const settings& values);

// Reads the files of secrets, and checks that the required settings are set.
void finish_added_settings(settings& values, setting_faults& wrong);

// The names of the settings whose values differ.
[[nodiscard]] std::vector<std::string> changed_added_settings(const settings& before, const settings& after);

// The value as a configuration file writes it. The setting must not be a secret.
[[nodiscard]] std::string shown_value(const added_setting& row);

}  // namespace posthorn

// Settings from a configuration file, which is TOML.
#pragma once

#include "node/config/setting_faults.hpp"
#include "node/config/settings.hpp"

#include <string_view>

namespace posthorn {

// Takes the settings of the file's text, and adds what is wrong with it to `wrong`.
void apply_file(std::string_view text, std::string_view file_name, effective_settings& effective,
                setting_faults& wrong, bool skips_added_tables = false);

// Parses one TOML value. The result has no type if the text is invalid.
[[nodiscard]] found_value value_from_toml(std::string_view text);

}  // namespace posthorn

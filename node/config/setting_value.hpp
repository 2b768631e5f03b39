// How the value of a setting is read from text, and written. Its type decides that; setting::expected says it in words.
#pragma once

#include "node/config/settings.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>

namespace posthorn {

// One value as it was found. In a file it has a type, elsewhere it is text.
struct found_value {
  // Monostate: the value has a type that no setting has.
  std::variant<std::monostate, std::string, std::int64_t, double, bool, std::vector<std::string>> value;
  bool is_typed = false;
  std::string shown;  // as it was written, for errors
  bool is_table = false;
  std::vector<found_value> children{};  // of an array or a table
  std::string key{};                    // in its table

  [[nodiscard]] bool is_array() const { return std::holds_alternative<std::vector<std::string>>(value); }
  [[nodiscard]] const std::string* text() const { return std::get_if<std::string>(&value); }
};

// A value from the environment, the command line or the table of defaults.
[[nodiscard]] found_value value_from_text(std::string_view text);

// Gives the value to the member that the row fills. False: the setting does not take this value, and nothing has changed.
bool assign(const setting& row, const found_value& found, settings& values);

// These read a value that has no row of its own, and return false if it is invalid.
bool read_value(const found_value& found, listen_address& out);
bool read_value(const found_value& found, object_name& out);
bool read_value(const found_value& found, bool& out);
bool read_value(const found_value& found, std::string& out);  // up to 4096 bytes without control characters

// Says why `assign` has rejected the value.
[[nodiscard]] std::string rejection_of(const setting& row, const found_value& found);

// The value that the row has in `values`, as a configuration file writes it.
[[nodiscard]] std::string shown_value(const setting& row, const settings& values);

// The text in quotes, as TOML writes it.
[[nodiscard]] std::string toml_string(std::string_view text);

}  // namespace posthorn

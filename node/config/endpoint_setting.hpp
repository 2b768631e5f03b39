// Reads and writes the setting zmtp.endpoint, which is a list of tables.
//
// Threads   pure functions.
#pragma once

#include "base/result.hpp"
#include "node/config/setting_value.hpp"
#include "node/config/settings.hpp"

#include <string>
#include <string_view>

namespace posthorn {

// Sets one key of an endpoint. The error names the key, and what was expected.
result<void> set_endpoint_key(endpoint_setting& endpoint, std::string_view key, const found_value& found);

// Appends an endpoint whose keys are all set. Fails if it has no address, or that of an earlier one.
result<void> add_endpoint(endpoint_settings& all, endpoint_setting endpoint);

// Reads "none", or a comma-separated list of HOST:PORT?KEY=VALUE&KEY=VALUE with percent-encoded values.
[[nodiscard]] result<endpoint_settings> parse_endpoints(std::string_view text);

// Returns a TOML value: an array of inline tables, or "none".
[[nodiscard]] std::string endpoints_as_toml(const endpoint_settings& all);

}  // namespace posthorn

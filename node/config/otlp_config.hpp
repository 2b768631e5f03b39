// Turns the table [otlp] of a node's settings into the settings of its span exporter.
#pragma once

#include "base/result.hpp"
#include "broker/broker_settings.hpp"
#include "node/config/settings.hpp"

namespace posthorn {

// Reads otlp.headers_file, which has one "Name: value" a line. An error never quotes that file.
[[nodiscard]] result<otlp_settings> otlp_settings_of(const settings& chosen);

}  // namespace posthorn

// Serves metrics in the Prometheus text format, or as OpenMetrics 1.0 if the client asks for it. Both have
// the same series.
//
// Threads   pure functions.
#pragma once

#include "net/http/message.hpp"

#include <string>

namespace posthorn::http {

// `text` is in Prometheus' format, with the help of each family in the line before its type.
[[nodiscard]] response metrics_response(const request& asked, std::string text);

}  // namespace posthorn::http

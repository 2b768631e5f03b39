// Recognizes the requests of a foreign web page in a browser on this machine. They arrive from loopback, and after DNS
// rebinding they are even same-origin requests. They must not count as local.
#pragma once

#include "net/http/message.hpp"

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::http {

// Returns the value of a header, or nullopt if the request lacks it.
using header_lookup = std::function<std::optional<std::string_view>(std::string_view name)>;

// Returns the origin of the page. Returns an empty string for a script, a local page, or an origin in `allowed`.
[[nodiscard]] std::string foreign_page_of(const request& asked, const header_lookup& header,
                                          const std::vector<std::string>& allowed);

}  // namespace posthorn::http

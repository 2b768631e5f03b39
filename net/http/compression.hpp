// Gzip compression of HTTP responses (RFC 1952).
//
// Threads   pure functions.
#pragma once

#include "net/http/message.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace posthorn::http {

// Returns true if an Accept-Encoding header allows gzip: "gzip, deflate" and "*" do, "gzip;q=0" does not.
[[nodiscard]] bool accepts_gzip(std::string_view header);

[[nodiscard]] std::string gzipped(std::string_view text);
// Unpacks one of the node's own files, whose gzip header has no optional fields; nullopt if it is not such a file.
[[nodiscard]] std::optional<std::string> gunzipped(std::string_view packed);

// Compresses the body if the client accepts gzip and compression is worthwhile.
void compress(response& answer, std::string_view accepted);

}  // namespace posthorn::http

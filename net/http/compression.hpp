// Answers that a client may have compressed (RFC 1952).
//
// Threads   pure functions.
#pragma once

#include "net/http/message.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace posthorn::http {

// Whether a header Accept-Encoding lets gzip in: "gzip, deflate", "*", but not "gzip;q=0".
[[nodiscard]] bool accepts_gzip(std::string_view header);

[[nodiscard]] std::string gzipped(std::string_view text);
// Unpacks one of the node's own files, whose gzip header has no optional fields; nullopt if it is not such a file.
[[nodiscard]] std::optional<std::string> gunzipped(std::string_view packed);

// Compresses the body, if the client takes it and it is worth the work.
void compress(response& answer, std::string_view accepted);

}  // namespace posthorn::http

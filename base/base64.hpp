// Base64 (RFC 4648), on libsodium.
//
// Threads   pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

// All but `url_safe` are written alike, with padding and on one line. They differ in what the decoder accepts.
enum class base64_form : std::uint8_t {
  strict,
  multiline,     // line breaks are skipped
  noncanonical,  // the unused bits of the last character may be set (RFC 4648, section 3.5)
  url_safe,      // with '-' and '_', and without padding
};

[[nodiscard]] std::string base64_of(std::string_view bytes, base64_form form = base64_form::strict);
// Returns nullopt if the string is not Base64 of this form.
[[nodiscard]] std::optional<std::string> octets_of_base64(std::string_view text,
                                                          base64_form form = base64_form::multiline);

// The names under which these functions were first installed.
namespace http {
using posthorn::base64_of;
using posthorn::octets_of_base64;
}  // namespace http

}  // namespace posthorn

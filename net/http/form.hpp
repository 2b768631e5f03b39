// Files that a form brings: multipart/form-data, as browsers and `curl -F` send it (RFC 7578, RFC 2046).
//
// Threads   pure functions.
#pragma once

#include "base/result.hpp"

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::http {

// More than any page sends: beyond, the form is refused.
inline constexpr std::size_t form_parts_max = 100;
inline constexpr std::size_t form_part_header_max = std::size_t{8} << 10;

struct form_part {
  std::string name;
  bool is_file = false;      // it has a file's name
  std::string_view content;  // in the body that was read
};

// Whether a header Content-Type announces a form with parts.
[[nodiscard]] bool is_form(std::string_view content_type);

// `refused`: it is none, and why.
[[nodiscard]] result<std::vector<form_part>> parse_form(std::string_view content_type, std::string_view body);

// The one file of a form: its field `file`, or whatever was chosen as a file; other fields are left alone.
[[nodiscard]] result<std::string_view> file_of_form(std::string_view content_type, std::string_view body);

}  // namespace posthorn::http

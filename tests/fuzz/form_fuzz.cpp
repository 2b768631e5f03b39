// Forms with files, as the HTTP door reads them. The first line of the input is the header Content-Type, the rest the body.
//
// Beyond not crashing, this must hold:
//   1. A refusal says why.
//   2. Each part's content stands in the body, behind that of the part before it, and they are not too many.
//   3. What follows the last boundary's line changes nothing.
//
// The first line is also read as the headers Cookie and Authorization.
#include "management/api/core/cookies.hpp"
#include "net/http/authorization.hpp"
#include "net/http/form.hpp"

#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <string_view>

using namespace posthorn::http;

namespace {

void require(bool holds, const char* what) {
  if (holds) return;
  std::fprintf(stderr, "broken: %s\n", what);
  std::abort();
}

void check_credentials(const std::string& header) {
  request asked;
  asked.cookie = "posthorn_80=" + header;
  require(read_cookie(asked, {}).find(';') == std::string::npos, "a cookie ends at a semicolon");
  const auto token = parse_bearer_authorization("Bearer " + header);
  require(!token || (header.ends_with(*token) && token->find_first_of(" \r") == std::string::npos),
          "a token is the last word of its header");
  require(!parse_basic_authorization(header) || !parse_bearer_authorization(header),
          "a header has one scheme");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view in{reinterpret_cast<const char*>(data), size};
  const auto line_end = in.find('\n');
  if (line_end == std::string_view::npos) return 0;
  const std::string kind{in.substr(0, line_end)};
  const std::string body{in.substr(line_end + 1)};  // of its own, so that the sanitizer sees a read behind it
  check_credentials(kind);
  static_cast<void>(is_form(kind));
  const auto parts = parse_form(kind, body);
  require(parts || !parts.error().text.empty(), "a refusal says why");
  if (!parts) return 0;
  require(parts->size() <= form_parts_max, "there are not too many parts");
  const char* behind = body.data();
  for (const auto& part : *parts) {
    require(part.content.data() >= behind, "parts follow each other");
    behind = part.content.data() + part.content.size();
    require(behind <= body.data() + body.size(), "a part is in the body");
  }
  const auto more = parse_form(kind, body + "\r\n--more\r\n");
  require(more && more->size() == parts->size(), "what follows the end changes nothing");
  const auto file = file_of_form(kind, body);
  require(file || !file.error().text.empty(), "a form without a file says so");
  return 0;
}

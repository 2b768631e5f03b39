#include "net/http/form.hpp"

#include <catch2/catch_test_macros.hpp>

#include <cstddef>
#include <random>
#include <string>
#include <string_view>
#include <vector>

namespace http_form_test {

using namespace posthorn;
using namespace posthorn::http;
using namespace std::string_view_literals;

namespace {

constexpr auto kind = "multipart/form-data; boundary=cut"sv;

std::string field(std::string_view name, std::string_view content, std::string_view more = "") {
  return "--cut\r\nContent-Disposition: form-data; name=\"" + std::string{name} + "\"" + std::string{more} +
         "\r\n\r\n" + std::string{content} + "\r\n";
}

std::string why(std::string_view content_type, std::string_view body) {
  const auto file = file_of_form(content_type, body);
  return file ? "taken: " + std::string{*file} : file.error().text;
}

}  // namespace

TEST_CASE("a form is told by its type", "[http][form]") {
  CHECK(is_form(kind));
  CHECK(is_form("Multipart/Form-Data ; boundary=x"));
  CHECK_FALSE(is_form("application/json"));
  CHECK_FALSE(is_form("multipart/form-database"));
  CHECK_FALSE(is_form(""));
}

TEST_CASE("the file of a form is found among its fields", "[http][form]") {
  const auto file = field("file", "{}", "; filename=\"a.json\"\r\nContent-Type: application/json");
  CHECK(why(kind, file + "--cut--\r\n") == "taken: {}");
  CHECK(why(kind, field("redirect", "/") + file + field("auth", "x") + "--cut--") == "taken: {}");
  CHECK(why(kind, field("upload", "{}", "; filename*=UTF-8''a.json") + "--cut--") == "taken: {}");
  CHECK(why(kind, field("file", "{}") + "--cut--") == "taken: {}");
  CHECK(why(kind, "What stands before is for nobody.\r\n" + file + "--cut--\r\nnor what comes after") ==
        "taken: {}");
  CHECK(why("multipart/form-data; charset=utf-8; boundary=\"cut\"", file + "--cut--") == "taken: {}");
  CHECK(why(kind, field("file", "") + "--cut--") == "taken: ");
}

TEST_CASE("only a whole line is a boundary", "[http][form]") {
  for (const auto content : {"--cut"sv, "x--cut\r\n"sv, "\r\n--cutter\r\n"sv, "\r\n--cut-\r\n"sv,
                             "\r\n--cut--x"sv, "\n--cut\n"sv, "\r\n\r\n"sv, "\r\n--CUT\r\n"sv}) {
    CAPTURE(content);
    const std::string text = "a" + std::string{content} + "b";
    CHECK(why(kind, field("file", text) + "--cut--\r\n") == "taken: " + text);
  }
  CHECK(why(kind, field("other", "x") +
                      "--cut \t\r\nContent-Disposition: form-data; name=file\r\n\r\n{}\r\n--cut-- \r\n") ==
        "taken: {}");
}

TEST_CASE("a form that is none says why", "[http][form]") {
  const auto end = "--cut--\r\n"sv;
  CHECK(why("multipart/form-data", field("file", "{}")).find("has no boundary") != std::string::npos);
  CHECK(why("multipart/form-data; boundary=\"", "").find("has no boundary") != std::string::npos);
  CHECK(why("multipart/form-data; boundary=" + std::string(71, 'x'), "").find("has no boundary") !=
        std::string::npos);
  CHECK(why(kind, "{}") == "the form's boundary is not in its body");
  CHECK(why(kind, field("file", "{}")) == "the form is truncated: its last boundary is missing");
  CHECK(why(kind, field("name", "{}") + std::string{end}) ==
        "the form has no file: send it as the field `file`, as curl -F file=@FILE does");
  CHECK(why(kind, end).starts_with("the form has no file"));
  CHECK(why(kind, field("file", "1") + field("file", "2") + std::string{end}) ==
        "the form has several files: send one at a time");
  CHECK(why(kind, "--cut\r\n\r\n{}\r\n" + std::string{end}) == "the form has a part without a name");
  CHECK(why(kind, field("file", "e30=", "\r\nContent-Transfer-Encoding: base64") + std::string{end})
            .find("encoded") != std::string::npos);
  CHECK(why(kind, "--cut\r\nX: " + std::string(form_part_header_max, 'x') + "\r\n\r\n\r\n" +
                      std::string{end}) == "the form has a part whose header does not end");
  std::string many;
  for (std::size_t n = 0; n <= form_parts_max; ++n) many += field("x", "");
  CHECK(why(kind, many + std::string{end}) == "the form has more than 100 fields");
}

TEST_CASE("what is written into a form is read from it, whatever it is", "[http][form]") {
  std::mt19937 random{20261218};
  const auto below = [&](std::size_t limit) { return random() % limit; };
  // Pieces that look like parts of a form are what may confuse a reader.
  const std::vector<std::string_view> pieces{"\r\n", "--", "cut",  "--cut",     "\r", "\n",
                                             " ",    "x",  "\0"sv, "\r\n--cut", ":",  "\""};
  for (int round = 0; round < 2000; ++round) {
    std::vector<std::string> contents(1 + below(4));
    std::string body;
    for (auto& content : contents) {
      do {
        content.clear();
        for (auto n = below(12); n > 0; --n) content += pieces[below(pieces.size())];
        // RFC 2046 leaves it to the writer that no line of the content is a boundary.
      } while (("\r\n" + content + "\r\n").find("\r\n--cut") != std::string::npos);
      body += field("x", content);
    }
    body += "--cut--";
    const auto parts = parse_form(kind, body);
    REQUIRE(parts.has_value());
    REQUIRE(parts->size() == contents.size());
    for (std::size_t i = 0; i < contents.size(); ++i) REQUIRE((*parts)[i].content == contents[i]);
    // Cut short, it is refused, never read as something else.
    REQUIRE_FALSE(parse_form(kind, std::string_view{body}.substr(0, below(body.size()))).has_value());
  }
}

}  // namespace http_form_test

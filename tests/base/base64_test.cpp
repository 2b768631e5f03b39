#include "base/base64.hpp"

#include <catch2/catch_test_macros.hpp>

namespace base64_test {

using namespace posthorn;

TEST_CASE("Base64 is written with padding, or URL-safe without", "[base64]") {
  CHECK(base64_of("").empty());
  CHECK(base64_of("f") == "Zg==");
  CHECK(base64_of("fo") == "Zm8=");
  CHECK(base64_of("foo") == "Zm9v");
  CHECK(base64_of("\xFB\xFF") == "+/8=");
  CHECK(base64_of("\xFB\xFF", base64_form::url_safe) == "-_8");
}

TEST_CASE("every form of Base64 decodes what it has encoded", "[base64]") {
  for (const auto form :
       {base64_form::strict, base64_form::multiline, base64_form::noncanonical, base64_form::url_safe}) {
    std::string bytes;
    for (int byte = 0; byte <= 256; ++byte) {
      CHECK(octets_of_base64(base64_of(bytes, form), form) == bytes);
      bytes.push_back(static_cast<char>(byte));
    }
    for (const auto* bad : {"Z", "Zg=", "Z===", "====", "Zg==Zg==", "Zm*v", "Zm 9v"}) {
      CAPTURE(bad);
      CHECK_FALSE(octets_of_base64(bad, form).has_value());
    }
  }
}

TEST_CASE("line breaks and unused bits are accepted only by the form that allows them", "[base64]") {
  CHECK(octets_of_base64("Zm9v\r\nZg==\n") == "foof");
  CHECK_FALSE(octets_of_base64("Zm9v\r\nZg==", base64_form::strict).has_value());
  CHECK_FALSE(octets_of_base64("Zm9v\r\nZg==", base64_form::noncanonical).has_value());
  CHECK(octets_of_base64("Zv==", base64_form::noncanonical) == "f");
  CHECK(octets_of_base64("Zm/=", base64_form::noncanonical) == "fo");
  CHECK_FALSE(octets_of_base64("Zv==").has_value());
  CHECK_FALSE(octets_of_base64("Zm\x9av").has_value());
  CHECK_FALSE(octets_of_base64({"Zm9\0v", 5}, base64_form::multiline).has_value());
}

}  // namespace base64_test

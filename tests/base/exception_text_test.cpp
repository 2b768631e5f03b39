#include "base/exception_text.hpp"

#include "base/readable_text.hpp"

#include <catch2/catch_test_macros.hpp>

#include <kj/exception.h>

#include <functional>
#include <stdexcept>
#include <string>

namespace exception_text_test {

using namespace posthorn;
using thrower = std::function<void()>;

template <class Exception>
thrower around(Exception outer, thrower inner) {
  return [outer, inner] {
    try {
      inner();
    } catch (...) {
      std::throw_with_nested(outer);
    }
  };
}

thrower failing(const std::string& text) {
  return [text] { throw std::runtime_error{text}; };
}

thrower failing_in_kj(const char* file) {
  return [file] {
    kj::throwFatalException(kj::Exception{kj::Exception::Type::FAILED, file, 12, kj::str("no price")});
  };
}

std::string text_of(const thrower& code) {
  try {
    code();
  } catch (...) {
    return current_exception_text();
  }
  return "no exception";
}

TEST_CASE("the text of an exception contains its nested causes", "[exception_text]") {
  CHECK(text_of(failing("plain")) == "plain");
  CHECK(text_of(around(std::logic_error{"a"}, around(std::runtime_error{"b"}, failing("c")))) ==
        "a (cause: b (cause: c))");
  CHECK(text_of(around(std::logic_error{"a"}, [] { throw 1; })) ==
        "a (cause: an exception that is not a std::exception)");
  struct own {};
  CHECK(text_of(around(own{}, failing("b"))) == "an exception that is not a std::exception (cause: b)");
}

TEST_CASE("a nested exception may have no cause", "[exception_text]") {
  CHECK(text_of([] { std::throw_with_nested(std::runtime_error{"alone"}); }) == "alone");
}

TEST_CASE("the frames of causes follow all texts, the innermost first", "[exception_text]") {
  CHECK(text_of(around(std::logic_error{"a | at a.cpp:1"}, failing("b | at b.cpp:2 | at b.cpp:3"))) ==
        "a (cause: b) | at b.cpp:2 | at b.cpp:3 | at a.cpp:1");
}

TEST_CASE("causes are limited in number and in length", "[exception_text]") {
  auto chain = failing("root");
  for (int depth = 0; depth < 20; ++depth) chain = around(std::runtime_error{"x"}, chain);
  std::string expected = "x";
  for (int depth = 0; depth < 8; ++depth) expected += " (cause: x";
  CHECK(text_of(chain) == expected + " (cause: ...)" + std::string(8, ')'));

  std::string accents = "x", frames;
  for (int count = 0; count < 1000; ++count) {
    accents += "é";
    frames += " | at b.cpp:2";
  }
  const auto text = text_of(around(std::logic_error{"a"}, failing(accents + frames)));
  CHECK(text.size() < 620);
  CHECK(is_utf8(text));
  CHECK(text.ends_with(" | at b.cpp:2 | at ..."));
}

TEST_CASE("an exception of KJ has a frame if the program has thrown it", "[exception_text]") {
  CHECK(text_of(failing_in_kj("shop.cpp")) == "no price | at shop.cpp:12");
  CHECK(text_of(around(std::logic_error{"a"}, failing_in_kj("shop.cpp"))) ==
        "a (cause: no price) | at shop.cpp:12");
  CHECK(text_of([] {
          throw kj::Exception{kj::Exception::Type::FAILED, "shop.cpp", 7, kj::str("bare")};
        }) == "bare | at shop.cpp:7");
  CHECK(text_of(failing_in_kj("capnp/layout.c++")).starts_with("capnp/layout.c++:12: failed: no price"));
  CHECK(text_of(around(std::logic_error{"a"}, failing_in_kj("capnp/layout.c++"))) == "a (cause: no price)");
}

}  // namespace exception_text_test

// The detail of an error survives added context, and changes nothing for code that does not know it.
#include "base/result.hpp"

#include <catch2/catch_test_macros.hpp>

namespace error_detail_test {

using namespace posthorn;

TEST_CASE("an error keeps its detail when context is added", "[result]") {
  const error cause{errc::unreachable, "no row", error_detail::not_found};
  CHECK(with_context("table: ", cause) == error{errc::unreachable, "table: no row"});
  CHECK(with_context("table: ", cause).detail == error_detail::not_found);
  CHECK(corrupted_by("table: ", cause) == corrupted("table: no row"));
  CHECK(corrupted_by("table: ", cause).detail == error_detail::not_found);
}

TEST_CASE("an error binds to two names", "[result]") {
  auto failure = refused("a");
  auto& [code, text] = failure;
  code = errc::overloaded;
  text += 'b';
  const auto [copied_code, copied_text] = with_context("", failure);
  CHECK(error{copied_code, copied_text} == overloaded("ab"));
}

}  // namespace error_detail_test

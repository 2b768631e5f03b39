#include "bank.capnp.h"
#include "durable/turns/json_bodies.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>

namespace exact_integers_test {

using Catch::Matchers::ContainsSubstring;

template <class Struct>
std::string round_trip(std::string_view json) {
  const capnp::StructSchema schema = capnp::Schema::from<Struct>();
  return posthorn::json_body_of(
      schema, posthorn::flat_body(schema, std::as_bytes(std::span{json}), posthorn::body_format::json,
                                  posthorn::unknown_fields::ignore));
}

TEST_CASE("a 64-bit integer in JSON keeps its digits", "[json]") {
  CHECK(round_trip<bank::Balance>(R"({"amount":-9007199254740993,"transfers":18446744073709551615})") ==
        R"({"amount":"-9007199254740993","transfers":"18446744073709551615"})");
  CHECK(round_trip<bank::Transfer>(
            R"({"x1":[1,{"y":-2.5e+3},null,true],"to":"7\\\"8\\","amount": 9007199254740993})") ==
        R"({"to":"7\\\"8\\","amount":"9007199254740993"})");
  CHECK_THAT(round_trip<bank::Folder>(R"({"rows":[[1,2]],"parent":{"size":9007199254740995}})"),
             ContainsSubstring("9007199254740995"));
  CHECK_THAT(round_trip<bank::Deposit>(R"({"amount":1e18})"), ContainsSubstring("1000000000000000000"));
}

TEST_CASE("a long integer is refused if its field cannot hold it", "[json]") {
  CHECK_THROWS_AS(round_trip<bank::Deposit>(R"({"amount":9223372036854775808})"),
                  posthorn::unreadable_message);
  CHECK_THROWS_AS(round_trip<bank::Balance>(R"({"transfers":-9007199254740993})"),
                  posthorn::unreadable_message);
  CHECK_THROWS_AS(round_trip<bank::Transfer>(R"({"to":9007199254740993})"), posthorn::unreadable_message);
}

}  // namespace exact_integers_test

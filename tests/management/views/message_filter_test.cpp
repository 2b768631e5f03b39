#include "management/views/message_filter.hpp"

#include <catch2/catch_test_macros.hpp>

#include <string>

namespace message_filter_test {

using namespace posthorn::http;

namespace {

message_summary letter() {
  message_summary out;
  out.exchange = "orders";
  out.routing_key = "order.new";
  out.body = R"({"amount":-5,"currency":"EUR","item":{"name":"A. Smith","tags":[1]},"note":null})";
  out.size = out.body.size();
  out.death_reason = "expired";
  return out;
}

bool fits(std::string_view filter, const message_summary& message = letter()) {
  const auto made = message_filter::of(filter);
  REQUIRE(made.has_value());
  return made->fits(message);
}

}  // namespace

TEST_CASE("words are looked for everywhere, in any letter case, and all have to be there", "[http][filter]") {
  CHECK(fits(""));
  CHECK(fits("smith"));
  CHECK(fits("SMITH eur"));
  CHECK(fits("new"));
  CHECK_FALSE(fits("smith jones"));
  CHECK(fits(R"("a. smith")"));
  CHECK_FALSE(fits(R"("smith a.")"));
}

TEST_CASE("keys are patterns, reasons are words, sizes have units", "[http][filter]") {
  CHECK(fits("key:order.*"));
  CHECK(fits("key:*"));
  CHECK(fits("key:o*r*w"));
  CHECK_FALSE(fits("key:order"));
  CHECK_FALSE(fits("key:*old"));
  CHECK(fits("reason:expired"));
  CHECK_FALSE(fits("reason:exp"));
  CHECK(fits("size>10B size<1kB"));
  CHECK_FALSE(fits("size>1KiB"));
}

TEST_CASE("fields of a JSON body are compared by their pointers", "[http][filter]") {
  CHECK(fits("/amount<0"));
  CHECK_FALSE(fits("/amount>0"));
  CHECK(fits("/amount=-5"));
  CHECK(fits("/currency=EUR"));
  CHECK(fits(R"(/item/name="A. Smith")"));
  CHECK(fits("/item/tags/0=1"));
  CHECK(fits("/missing:none"));
  CHECK(fits("/note:none"));
  CHECK_FALSE(fits("/currency:none"));
  CHECK_FALSE(fits("/currency<1"));
  auto text = letter();
  text.body = "no JSON";
  CHECK_FALSE(fits("/amount<0", text));
  CHECK(fits("/amount:none", text));
}

TEST_CASE("a filter that cannot be meant is refused", "[http][filter]") {
  for (const auto* text : {"size>big", "/amount<few", "/amount:some"})
    CHECK_FALSE(message_filter::of(text).has_value());
  std::string many;
  for (int i = 0; i < 21; ++i) many += "a ";
  CHECK_FALSE(message_filter::of(many).has_value());
}

}  // namespace message_filter_test

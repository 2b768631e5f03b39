#include "mailbox/routing/trace_buffer.hpp"
#include "mailbox/message/properties.hpp"

#include <catch2/catch_test_macros.hpp>

namespace trace_buffer_test {

using namespace posthorn;
using std::chrono::microseconds;

envelope_ptr an_order() {
  basic_properties properties;
  properties.headers.emplace().add("tenant", field_value::of_string("a=b"));
  properties.headers->add("year", field_value::of_int(7));
  std::string encoded;
  encode_properties(properties, encoded);
  return make_envelope("shop", "order.new", std::as_bytes(std::span{encoded}), true, {});
}

bool fits(trace_watch watch) {
  const std::string_view queues[] = {"orders", "cart/7"};
  return trace_filter{std::move(watch)}.fits("/", *an_order(), queues);
}

TEST_CASE("a watch means the messages that meet all of its conditions", "[trace]") {
  CHECK(fits({}));
  CHECK(fits({.exchange = "shop", .key = "order.*", .queue = "orders", .header = "tenant=a=b"}));
  CHECK(fits({.queue = "cart/", .header = "year"}));
  CHECK(fits({.key = "#", .header = "year=7"}));
  CHECK_FALSE(fits({.vhost = "other"}));
  CHECK_FALSE(fits({.exchange = ""}));
  CHECK_FALSE(fits({.exchange = "shop", .key = "order"}));
  CHECK_FALSE(fits({.queue = "order"}));
  CHECK_FALSE(fits({.header = "tenant=a"}));
  CHECK_FALSE(fits({.header = "month"}));
}

TEST_CASE("messages that are sent on go beyond the count of a watch, but not beyond a thousand", "[trace]") {
  const auto message = an_order();
  trace_buffer book{1};
  CHECK(book.enter(*message, 0, {}) == 1);
  CHECK_FALSE(book.wants_more());
  CHECK(book.enter(*message, 0, {}) == 0);
  for (int i = 0; i < 2000; ++i) book.enter(*message, 1, {});
  CHECK(book.messages().size() == 1000);
}

TEST_CASE("the newest stations replace the oldest, and the book says how many", "[trace]") {
  trace_buffer book;
  const auto number = book.enter(*an_order(), 0, {});
  for (int i = 0; i < 65'536 + 3; ++i) book.note({number, station_kind::delivered, microseconds{i}});
  const auto kept = book.stations({.of_one = number});
  REQUIRE(kept.size() == 65'536);
  CHECK(kept.front().at == microseconds{3});
  CHECK(book.stations_lost() == 3);
  CHECK(book.stations({.of_one = 2}).empty());
}

TEST_CASE("the mark of a trace makes an envelope no larger, and is not stored", "[trace]") {
  CHECK(sizeof(envelope) == 48);
  const auto message = an_order();
  message->set_trace_mark(7);
  CHECK(envelope::read(message->bytes()).value()->trace_mark() == 0);
}

}  // namespace trace_buffer_test

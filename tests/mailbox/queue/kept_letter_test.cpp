#include "mailbox/queue/kept_letter.hpp"

#include "mailbox/message/field_table.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/queue/dead_letter.hpp"

#include <catch2/catch_test_macros.hpp>

#include <algorithm>
#include <span>
#include <string>

namespace kept_letter_test {

using namespace posthorn;
using namespace std::chrono_literals;

namespace {

envelope_ptr a_transient_message(std::size_t header_size) {
  basic_properties properties;
  properties.expiration = "1";
  properties.headers.emplace().add("filler", field_value::of_string(std::string(header_size, 'x')));
  std::string encoded;
  encode_properties(properties, encoded);
  return make_envelope("orders", "new", std::as_bytes(std::span{encoded}), /*persistent=*/false, {});
}

}  // namespace

TEST_CASE("a kept letter is persistent, and names its reason and origin", "[kept_letter]") {
  const auto letter = make_kept_letter(*a_transient_message(1), {keep_reason::no_route, "work", "why"}, 7s);
  CHECK(letter->persistent());
  CHECK(letter->exchange() == "orders");
  CHECK(letter->routing_key() == "new");
  CHECK_FALSE(expiration_of(letter->properties()).has_value());
  CHECK(last_queue_of(*letter) == "work");
  const auto headers = decode_table(headers_of(letter->properties())).value();
  CHECK(as_string(*headers.find("x-last-death-reason")) == "no_route");
  CHECK(as_string(*headers.find("x-last-death-text")) == "why");
}

TEST_CASE("a message without room for its history is kept as it is, and does not expire", "[kept_letter]") {
  constexpr std::size_t room_left = 50;
  const auto message = a_transient_message(envelope::properties_size_max - room_left);
  const auto letter = make_kept_letter(*message, {keep_reason::no_queue, "work"}, 7s);
  CHECK(letter->persistent());
  CHECK(std::ranges::equal(letter->properties(), message->properties()));
  const auto rules = kept_queue_rules(1);
  CHECK(expiry_of(&rules, *letter, 1) == 0);
}

}  // namespace kept_letter_test

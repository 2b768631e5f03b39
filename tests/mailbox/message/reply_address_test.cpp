#include "mailbox/message/reply_address.hpp"

#include <catch2/catch_test_macros.hpp>

namespace reply_address_test {

using posthorn::reply_address;

TEST_CASE("a reply address with any bytes survives as printable text", "[reply_address]") {
  const reply_address odd{"a queue/100%", std::string{"\0\xff ", 3}, true};
  CHECK(odd.text() == "json a%20queue/100%25 %00%FF%20");
  CHECK(reply_address::parse(odd.text()) == odd);
  CHECK(reply_address::parse("capnp order/7 ") == reply_address{"order/7"});
}

TEST_CASE("other texts are no reply address", "[reply_address]") {
  for (const auto* text : {"", "order/7", "json  id", "xml a b", "json a b c", "json %zz b"})
    CHECK(!reply_address::parse(text));
  CHECK(!reply_address::parse("json " + std::string(256, 'a') + " b"));
}

}  // namespace reply_address_test

#include "gateway/amqp10/message.hpp"
#include "mailbox/message/amqp10_annotations.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/message/selector.hpp"

#include <catch2/catch_test_macros.hpp>

namespace posthorn::amqp10::codec_test {

using namespace std::string_view_literals;

std::string properties_section(std::string_view user) {
  std::string out;
  writer{out}.composite(descriptor::properties,
                        [&](writer& w) { w.uint64(7).binary(user).null().string("it's"); });
  return out;
}

envelope_ptr published(std::string_view payload) {
  return envelope_of(parse_message(payload).value(), {}).value();
}

TEST_CASE("the header of an AMQP 1.0 frame is checked before its body arrives", "[amqp10]") {
  CHECK(read_frame(heartbeat_frame.substr(0, 7), 512).value().size == 0);
  CHECK(read_frame("\0\0\2\0\2\0\0\0"sv, 512).value().size == 0);
  CHECK(read_frame("\0\0\0\15\3\0\0\0....x"sv, 512).value().body == "x");
  for (const auto bad :
       {"\0\0\2\1\2\0\0\0"sv, "\0\0\0\7\2\0\0\0"sv, "\0\0\1\0\1\0\0\0"sv, "\0\0\1\0\2\2\0\0"sv})
    CHECK(!read_frame(bad, 512));
}

TEST_CASE("an invalid AMQP 1.0 performative is reported with its field", "[amqp10]") {
  CHECK(decode_performative("\0\x53\x16\x45"sv).error().text ==
        "the field 'handle' of amqp:detach:list is missing");
  CHECK(decode_performative("\0\x53\x16\xc0\3\1\x54\xff"sv).error().text ==
        "the field 'handle' of amqp:detach:list has an invalid value");
  CHECK(decode_performative("\0\x53\x17\xc0\5\1\0\x53\x1d\x45"sv).error().text ==
        "the field 'condition' of amqp:error:list is missing");
  CHECK(!decode_sasl("\0\x53\x17\x45"sv));
}

TEST_CASE("AMQP 1.0 transfers fill their frames and keep their state", "[amqp10]") {
  const transfer_frame sent{.handle = 300,
                            .state = {.kind = state_kind::modified, .txn_id = "t", .delivery_failed = true}};
  for (std::size_t size = 440; size < 500; ++size) {
    const std::string body(size, 'b');
    std::string received;
    for (payload_parts rest{"head", body, "tail"}; !rest.empty();) {
      std::string out;
      append_transfer(out, 3, sent, rest, 512);
      const auto got =
          std::get<transfer_frame>(decode_performative(read_frame(out, 512).value().body).value());
      CHECK((got.more ? out.size() == 512 && !rest.empty() : rest.empty()));
      CHECK((got.handle == 300 && got.state.txn_id == "t" && got.state.delivery_failed));
      received += got.payload;
    }
    CHECK(received == "head" + body + "tail");
  }
}

TEST_CASE("native AMQP 1.0 metadata must fit the body and the user-id", "[amqp10]") {
  const auto message = published(properties_section("ann").append("\0\x53\x75\xa0\2hi"sv));
  const auto native = chars_of(message->native());
  CHECK(native == '\1' + properties_section("ann").append("\0\x53\x75\xa0\2"sv));
  CHECK(is_valid_native(native, "hi", "ann"));
  CHECK(!is_valid_native(native, "hi", "bob"));
  CHECK(!is_valid_native(native, "hi", std::nullopt));
  CHECK(!is_valid_native(native, "h", "ann"));
  CHECK(!is_valid_native(native, "hi!", "ann"));
  CHECK(!is_valid_native('\1' + properties_section("bob").append(native.substr(1)), "hi", "ann"));
  CHECK(is_valid_native("\1", "\0\x53\x77\x41"sv, "ann"));
  CHECK(!is_valid_native("\1", properties_section("ann").append("\0\x53\x77\x41"sv), "ann"));
}

TEST_CASE("a consumer's annotations change neither the bare message nor the broker's headers", "[amqp10]") {
  std::string earlier, later;
  writer{earlier}.map(
      [](writer& w) { w.symbol("x-a").int32(1).symbol("x-death").int32(1).symbol("CC").int32(1); });
  writer{later}.map([](writer& w) { w.string("x-a").int32(2); });
  const auto original = published(properties_section("ann"));
  const auto message = with_annotations(original, merge_annotations(earlier, later));
  CHECK(to_string(decode_table(headers_of(message->properties())).value()) == "{x-a: 2}");
  CHECK(native_sections(*message).value().message_annotations.elements().size() == 6);
  CHECK(chars_of(message->native()).ends_with(properties_section("ann")));
  CHECK(with_annotations(original, "\xc1") == original);
}

TEST_CASE("a selector switches to the SQL of AMQP inside AMQP()", "[amqp10]") {
  auto payload = properties_section("ann");
  writer{payload}.described(descriptor::application_properties).map([](writer& w) {
    w.string("digits").string("10").string("a[b]").int8(10).string("AMQP").boolean(true);
  });
  const auto message = published(payload);
  for (const auto* text : {"AMQP", "digits = 10", "JMSType = 'it''s' AND JMSMessageID = '7'",
                           "AMQP(p.subject = \"it's\" AND properties.message_id != 8)",
                           "AMQP([a[[b]]] = 010) AND \"digits\" = 012",
                           "AMQP(p.user_id = 0x616E6e AND h.priority = 4 AND NOT header.durable)",
                           "AMQP(UTC() > 1.6E12 AND m.x IS NULL)"}) {
    INFO(text);
    CHECK(message_selector::parse(text).value()->matches(*message));
  }
  for (const auto* text : {"AMQP(digits = 10)", "AMQP(NOT digits = 10)", "p.subject IS NOT NULL"})
    CHECK(!message_selector::parse(text).value()->matches(*message));
  for (const auto* text :
       {"AMQP(p.colour = 1)", "AMQP(q.a)", "AMQP(a = 0x1)", "AMQP([a)", "AMQP(AMQP(a))", "a != 1"})
    CHECK(!message_selector::parse(text));
  for (const auto* text : {"a OR amqp (b)", "AMQP = 'AMQP(b)'"}) CHECK(message_selector::parse(text));
}

}  // namespace posthorn::amqp10::codec_test

#include "gateway/mqtt/message.hpp"

#include "mailbox/message/properties.hpp"
#include "tests/gateway/mqtt/packet_bytes.hpp"

#include <catch2/catch_test_macros.hpp>

#include <array>
#include <tuple>

namespace mqtt_message_test {

using namespace posthorn;
using namespace posthorn::mqtt;
using packet_bytes::framed;
using packet_bytes::raw;
constexpr auto v5 = protocol_version::v5;

namespace {

envelope_ptr stored(std::string_view properties, std::string_view topic = "a/b",
                    std::string_view body = "A") {
  const auto made = envelope_of({topic, body, raw(properties), 2, true}, {"amq.topic", "sensor", 1000, 77});
  return envelope::read(made->bytes()).value();
}

envelope_ptr from_amqp(std::string_view key, const basic_properties& properties = {}) {
  std::string encoded;
  encode_properties(properties, encoded);
  return make_envelope("amq.topic", key, std::as_bytes(std::span{encoded}), true, {});
}

std::string packet_for(const envelope_ptr& message, const delivery_fields& fields) {
  std::string out;
  const bool fits = append_publish(out, view_of(*message).value(), fields);
  CHECK(fits == !out.empty());
  return out;
}

}  // namespace

TEST_CASE("an envelope keeps an MQTT message's topic, flags and source", "[mqtt]") {
  const auto message = stored("");
  const auto view = view_of(*message).value();
  CHECK(message->routing_key() == "a.b");
  CHECK(message->persistent());
  CHECK(decode_properties(message->properties()).value().delivery_mode == 2);
  CHECK(std::tuple{view.topic(), view.qos, view.retain, view.publisher, view.uid, view.expires_at} ==
        std::tuple{"a/b", 2, true, "sensor", 77U, 0});
  CHECK(packet_for(message, {.qos = 1, .packet_id = 9, .dup = true, .retain = true}) ==
        framed("3B 'a/b' 0009 41"));
  CHECK_FALSE(envelope_of({.topic = "t"}, {})->persistent());
}

TEST_CASE("MQTT properties reach MQTT subscribers unchanged, and others as AMQP properties", "[mqtt]") {
  const std::string kept = "26 'k' '1' 0101 03 'x' 26 'k' '2' 08 'r/s' 09 'c' 26 'CC' ''";
  const auto message = stored("23 0004" + kept);
  CHECK(packet_for(message, {v5}) == framed("30 'a/b' 25" + kept + "41"));
  const auto view = decode_properties(message->properties()).value();
  CHECK(view.content_type == "x");
  CHECK(view.correlation_id == "c");
  CHECK((view.headers == field_table{{"k", field_value::of_string("1")},
                                     {"x-reply-to-topic", field_value::of_string("r.s")}}));
  CHECK(message->text());
  CHECK_FALSE(stored("0101", "t", "\xFF")->text());
}

TEST_CASE("MQTT properties that are binary or long do not become AMQP short strings", "[mqtt]") {
  const auto long_text = "'" + std::string(256, 'x') + "'";
  const auto view =
      decode_properties(
          stored("09 0001FF 02 FFFFFFFF 03" + long_text + "26" + long_text + "''")->properties())
          .value();
  CHECK_FALSE(view.content_type);
  CHECK(view.expiration == "315360000000");
  CHECK((view.headers == field_table{{"x-correlation-id", field_value::of_bytes("\xFF")}}));
}

TEST_CASE("an MQTT delivery has the remaining expiry, counted from the message's arrival", "[mqtt]") {
  const auto message = stored("02 00000009");
  const auto with_seconds = [](const std::string& digit) {
    return framed("30 'a/b' 05 02 0000000" + digit + "41");
  };
  CHECK(packet_for(message, {.version = v5, .now = 3500}) == with_seconds("7"));
  CHECK(packet_for(message, {.version = v5, .now = 500}) == with_seconds("9"));
  CHECK(packet_for(message, {.version = v5, .now = 3500, .expires_at = 4500}) == with_seconds("1"));
  CHECK(packet_for(message, {.version = v5, .now = 50'000}) == with_seconds("0"));
  CHECK(view_of(*with_arrival(message, 50'000)).value().expires_at == 59'000);
}

TEST_CASE("an MQTT delivery has its alias and identifiers, and respects the maximum size", "[mqtt]") {
  const std::array<std::uint32_t, 3> ids{1, 0, 128};
  delivery_fields fields{
      .version = v5, .subscription_ids = ids, .topic_alias = 2, .omits_topic = true, .size_max = 14};
  CHECK(packet_for(stored(""), fields) == framed("30 '' 08 23 0002 0B01 0B8001 41"));
  fields.size_max = 13;
  CHECK(packet_for(stored(""), fields).empty());
}

TEST_CASE("a long MQTT topic survives its cut key, and a changed key overrides the topic", "[mqtt]") {
  const auto topic = std::string(254, 'x') + "é/end";
  const auto message = stored("", topic);
  CHECK(message->routing_key() == std::string(254, 'x'));
  CHECK(view_of(*message).value().topic() == topic);
  CHECK(view_of(*copy_envelope(*message, {.routing_key = "c.d"})).value().topic() == "c/d");
  for (const auto* key : {"", "a.#", "a+", "\xFF"}) CHECK_FALSE(view_of(*from_amqp(key)));
}

TEST_CASE("an AMQP message is converted for MQTT, without the headers that MQTT cannot express", "[mqtt]") {
  basic_properties properties;
  properties.content_type = "x";
  properties.correlation_id = "c";
  properties.expiration = "1500";
  properties.headers = field_table{{"n", field_value::of_int(5)},
                                   {"x-reply-to-topic", field_value::of_string("r.s")},
                                   {"list", field_value::of_array({})},
                                   {"bytes", field_value::of_bytes("\xFF")}};
  const auto message = from_amqp("a.b", properties);
  CHECK(view_of(*message).value().qos == 1);
  CHECK(packet_for(message, {.version = v5, .now = 7}) ==
        framed("30 'a/b' 1A 03 'x' 08 'r/s' 09 'c' 26 'n' '5' 02 00000002"));
}

TEST_CASE("invalid native MQTT metadata is ignored", "[mqtt]") {
  const auto is_native = [](const std::string& text) {
    const auto native = raw(text);
    const auto message = copy_envelope(
        *stored(""), {.source = envelope_source{message_origin::mqtt, std::as_bytes(std::span{native})}});
    CHECK(packet_for(message, {v5}) == framed("30 'a/b' 00 41"));
    return view_of(*message).value().is_native;
  };
  const std::string numbers(32, '0');
  CHECK(is_native("02" + numbers + "'a/b' ''"));
  CHECK_FALSE(is_native(""));
  CHECK_FALSE(is_native("03" + numbers + "'a/b' ''"));
  CHECK_FALSE(is_native("02" + numbers + "'a/#' ''"));
  CHECK_FALSE(is_native("02" + numbers + "'a/b' '' 23 0001"));
}

}  // namespace mqtt_message_test

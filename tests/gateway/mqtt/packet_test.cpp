#include "gateway/mqtt/packet.hpp"

#include "gateway/mqtt/packet_client.hpp"
#include "tests/gateway/mqtt/packet_bytes.hpp"

#include <catch2/catch_test_macros.hpp>

#include <array>
#include <tuple>

namespace mqtt_packet_test {

using namespace posthorn::mqtt;
using packet_bytes::framed;
using packet_bytes::raw;
constexpr auto v31 = protocol_version::v31, v311 = protocol_version::v311, v5 = protocol_version::v5;

namespace {

template <class Packet>
Packet decoded(const std::string& bytes, protocol_version version = v5) {
  return std::get<Packet>(decode(next_frame(bytes, packet_size_max), version));
}

// Returns 0 if the packet is valid.
int code_for(std::string_view text, protocol_version version) {
  const auto bytes = framed(text);
  const auto packet = decode(next_frame(bytes, packet_size_max), version);
  const auto* broken = std::get_if<violation>(&packet);
  return broken != nullptr ? static_cast<int>(broken->code) : 0;
}

std::string connack(protocol_version version, const connack_packet& packet, std::uint32_t size_max = 1000) {
  std::string out;
  append_connack(out, version, packet, size_max);
  return out;
}

}  // namespace

TEST_CASE("an MQTT frame is complete with its last byte, and its size is judged from its header", "[mqtt]") {
  const auto bytes = raw("30 80 01") + std::string(128, 'x');
  for (std::size_t size = 0; size < bytes.size(); ++size) {
    const auto part = next_frame(std::string_view{bytes}.substr(0, size), 131);
    CHECK(part.status == frame::state::incomplete);
    CHECK(part.size == (size < 3 ? 0 : 131));
  }
  CHECK(next_frame(bytes, 131).status == frame::state::complete);
  CHECK(next_frame(bytes + "more", 131).body.size() == 128);
  CHECK(next_frame(raw("30 80 01"), 130).error.code == reason::packet_too_large);
  CHECK(next_frame(raw("30 FF FF FF 7F"), packet_size_max).size == packet_size_max);
  CHECK(next_frame(raw("30 FF FF FF FF"), packet_size_max).status == frame::state::invalid);
}

TEST_CASE("an MQTT CONNECT is decoded with its properties, will and credentials", "[mqtt]") {
  const auto bytes = framed(
      "10 'MQTT' 05 F4 003C 16 11 00000009 21 0007 27 00000400 22 0003 17 00 15 'm' "
      "'id' 05 18 00000002 'gone' 'bye' 'ann' 0002 00FF");
  const auto packet = decoded<connect_packet>(bytes, v311);
  CHECK(packet.version == v5);
  CHECK_FALSE(packet.clean_start);
  CHECK_FALSE(packet.wants_problem_information);
  CHECK(std::tuple{packet.keep_alive, packet.session_expiry, packet.will_delay} == std::tuple{60, 9U, 2U});
  CHECK(std::tuple{packet.receive_maximum, packet.maximum_packet_size, packet.topic_alias_maximum} ==
        std::tuple{7, 1024U, 3});
  CHECK(packet.authentication_method == "m");
  CHECK(packet.client_id == "id");
  REQUIRE(packet.will);
  CHECK(std::tuple{packet.will->topic, packet.will->payload, packet.will->qos, packet.will->retain} ==
        std::tuple{"gone", "bye", 2, true});
  CHECK(packet.user == "ann");
  CHECK(packet.password == raw("00FF"));
  CHECK(version_of_connect(next_frame(bytes.substr(0, 9), 10)) == v5);
}

TEST_CASE("the other MQTT client packets are decoded", "[mqtt]") {
  auto bytes = framed("3D 'a/b' 0102 03 23 0005 4142");
  const auto sent = decoded<publish_packet>(bytes);
  CHECK(std::tuple{sent.packet_id, sent.topic_alias, sent.dup, sent.message.qos, sent.message.retain} ==
        std::tuple{258, 5, true, 2, true});
  CHECK(sent.message.payload == "AB");
  bytes = framed("82 0001 03 0B 8001 'a/+' 2D '$share/g/#' 02");
  const auto asked = decoded<subscribe_packet>(bytes);
  CHECK(asked.subscription_id == 128);
  REQUIRE(asked.requests.size() == 2);
  CHECK(asked.requests[0].options == subscription_options{1, true, true, retain_handling::never});
  CHECK(byte_of(asked.requests[0].options) == 0x2D);
  CHECK(asked.requests[1].filter == "$share/g/#");
  CHECK(decoded<unsubscribe_packet>(framed("A2 0001 'a' 'b'"), v311).filters.size() == 2);
  CHECK(decoded<ack_packet>(framed("50 0009 97")).code == reason::quota_exceeded);
  CHECK(decoded<ack_packet>(framed("62 0009")).type == packet_type::pubrel);
  CHECK(decoded<disconnect_packet>(framed("E0 04")).code == reason::disconnect_with_will);
  CHECK(decoded<disconnect_packet>(framed("E0 00 05 11 00000000")).session_expiry == 0U);
}

TEST_CASE("each invalid MQTT CONNECT has its reason code [mqtt 2]", "[mqtt]") {
  const std::pair<std::string, int> cases[] = {
      {"10 'MQTT' 04 02 0000 ''", 0},
      {"10 'MQTT' 05 40 0000 00 '' 'password'", 0},
      {"10 'MQIsdp' 03 C2 0000 'a'", 0},
      {"10 'MQTT' 04 C2 0000 'a'", 0x81},
      {"11 'MQTT' 04 02 0000 'a'", 0x81},
      {"10 'MQTT' 04 03 0000 'a'", 0x81},
      {"10 'MQTT' 04 0A 0000 'a'", 0x81},
      {"10 'MQTT' 04 22 0000 'a'", 0x81},
      {"10 'MQTT' 04 1E 0000 'a' 't' ''", 0x81},
      {"10 'MQTT' 04 42 0000 'a' 'password'", 0x81},
      {"10 'MQTT' 04 02 0000 'a' 00", 0x81},
      {"10 'MQTT' 05 06 0000 00 'a' 03 23 0001 't' ''", 0x81},
      {"10 'MQTT' 05 02 0000 03 21 0000 'a'", 0x82},
      {"10 'MQTT' 05 02 0000 05 27 00000000 'a'", 0x82},
      {"10 'MQTT' 05 02 0000 03 16 '' 'a'", 0x82},
      {"10 'MQTT' 06 02 0000 'a'", 0x84},
      {"10 'MQIsdp' 04 02 0000 'a'", 0x84},
      {"10 'MQTT' 04 00 0000 ''", 0x85},
      {"10 'MQTT' 04 02 0000 '" + std::string(230, 'i') + "'", 0},
      {"10 'MQTT' 04 02 0000 '" + std::string(231, 'i') + "'", 0x85},
      {"10 'MQTT' 04 06 0000 'a' '#' ''", 0x90},
  };
  for (const auto& each : cases) {
    INFO(each.first);
    CHECK(code_for(each.first, v311) == each.second);
  }
}

TEST_CASE("each invalid MQTT packet after CONNECT has its reason code [mqtt 2]", "[mqtt]") {
  const std::pair<const char*, int> cases[] = {
      {"00", 0x81},
      {"20 0000", 0x82},
      {"F0", 0x82},
      {"C1", 0x81},
      {"C0 00", 0x81},
      {"36 't' 0001 00", 0x81},
      {"38 't' 00", 0x81},
      {"32 't' 0000 00", 0x82},
      {"30 'a+' 00", 0x90},
      {"30 '' 00", 0x82},
      {"30 '' 03 23 0001", 0},
      {"30 't' 03 23 0000", 0x94},
      {"30 0001 00 00", 0x81},
      {"30 0003 EDA080 00", 0x81},
      {"30 0009 74", 0x81},
      {"30 't' 09", 0x81},
      {"30 't' 8000", 0x81},
      {"30 't' 01 7F", 0x81},
      {"30 't' 02 0102", 0x82},
      {"30 't' 04 0101 0101", 0x82},
      {"30 't' 0A 26 '' '' 26 '' ''", 0},
      {"30 't' 02 0B01", 0x82},
      {"30 't' 04 08 '#'", 0x82},
      {"30 't' 05 11 00000001", 0x81},
      {"60 0001", 0x81},
      {"40 0001 92", 0x82},
      {"70 0001 92 04 1F 'x'", 0},
      {"80 0001 00 't' 00", 0x81},
      {"82 0001 00", 0x82},
      {"82 0001 00 't' 03", 0x82},
      {"82 0001 00 't' 30", 0x82},
      {"82 0001 00 't' 40", 0x81},
      {"82 0001 02 0B00 't' 00", 0x82},
      {"82 0001 00 '#/a' 00", 0x8F},
      {"82 0001 00 '$share/g/t' 04", 0x82},
      {"A2 0001 00", 0x82},
      {"A2 0001 00 ''", 0x8F},
      {"E0 01", 0x82},
  };
  for (const auto& each : cases) {
    INFO(each.first);
    CHECK(code_for(each.first, v5) == each.second);
  }
  for (const auto* text : {"40 0001 00", "E0 00", "82 0001 't' 04", "6A 0001"})
    CHECK(code_for(text, v311) == 0x81);
  CHECK(code_for("6A 0001", v31) == 0);
}

TEST_CASE("an MQTT packet has at most 1 MiB of properties and 65,535 filters", "[mqtt]") {
  std::string properties = "30 't' 808044", filters = "A2 0001";
  for (int i = 0; i < 17; ++i) properties += "26 '' '" + std::string(65'531, 'v') + "'";
  CHECK(code_for(properties, v5) == 0x95);
  for (int i = 0; i < 65'535; ++i) filters += "'t'";
  CHECK(code_for(filters, v311) == 0);
  CHECK(code_for(filters + "'t'", v311) == 0x95);
}

TEST_CASE("an MQTT CONNACK has the codes and fields of the client's version", "[mqtt]") {
  const connack_packet full{reason::success, true, 9, 5, 7, 1024, 3, "id"};
  CHECK(connack(v5, full) == framed("20 01 00 18 11 00000009 13 0005 21 0007 27 00000400 22 0003 12 'id'"));
  CHECK(connack(v311, full) == framed("20 01 00"));
  CHECK(connack(v31, full) == framed("20 00 00"));
  CHECK(connack(v311, {reason::not_authorized, true}) == framed("20 00 05"));
  CHECK(connack(v311, {reason::server_busy}) == framed("20 00 03"));
  CHECK(connack(v311, {reason::malformed_packet}).empty());
  const connack_packet explained{.code = reason::banned, .text = {"a\0b", 3}};
  CHECK(connack(v5, explained, 11) == framed("20 00 8A 06 1F 'a?b'"));
  CHECK(connack(v5, explained, 10) == framed("20 00 8A 00"));
}

TEST_CASE("MQTT acknowledgements and DISCONNECT carry reason codes only in version 5", "[mqtt]") {
  const auto all = [](protocol_version version) {
    const std::array codes{granted(2), reason::not_authorized};
    std::string out;
    append_ack(out, version, {packet_type::puback, 1, reason::no_matching_subscribers});
    append_ack(out, version, {packet_type::pubrel, 2});
    append_suback(out, version, 3, codes);
    append_unsuback(out, version, 4, std::array{reason::no_subscription_existed});
    append_pingresp(out);
    append_disconnect(out, version, reason::bad_user_name_or_password, "x");
    return out;
  };
  CHECK(all(v5) ==
        raw("4003 0001 10  6202 0002  9005 0003 00 0287  B004 0004 00 11  D000  E006 87 04 1F 'x'"));
  CHECK(all(v311) == raw("4002 0001  6202 0002  9004 0003 0280  B002 0004  D000"));
}

TEST_CASE("the MQTT client functions write requests and read replies", "[mqtt]") {
  std::string out;
  append_connect(out, {.version = v5, .client_id = "c", .user = "u", .password = "p", .session_expiry = 1});
  append_subscribe(out, v311, 1, {"t", {.qos = 1}});
  CHECK(out == framed("10 'MQTT' 05 C2 0000 08 11 00000001 21 FFFF 'c' 'u' 'p'") + framed("82 0001 't' 01"));
  CHECK(decode_connack(next_frame(framed("20 00 00 05 2401 21 0014"), 99), v5).value().receive_maximum == 20);
  CHECK(decode_connack(next_frame(framed("20 00 05"), 99), v311).value().code == reason::not_authorized);
  CHECK_FALSE(decode_connack(next_frame(framed("20 00"), 99), v311));
  CHECK(decode_suback(next_frame(framed("90 0001 00 02"), 99), v5) == granted(2));
  CHECK_FALSE(decode_suback(next_frame(framed("90 0001 00"), 99), v5));
}

}  // namespace mqtt_packet_test

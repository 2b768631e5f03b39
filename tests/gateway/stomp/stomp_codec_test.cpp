#include "gateway/stomp/message.hpp"
#include "gateway/stomp/negotiation.hpp"
#include "gateway/stomp/receipts.hpp"
#include "gateway/stomp/subscription_plan.hpp"
#include "gateway/stomp/unacked.hpp"
#include "mailbox/message/properties.hpp"

#include <catch2/catch_test_macros.hpp>

namespace posthorn::stomp::codec_test {

using namespace std::literals;

// A frame that owns its bytes.
struct parsed : frame {
  explicit parsed(const std::string& lines, version spoken = version::v1_2)
      : bytes{"SEND\n" + lines + "\n\nbody" + '\0'} {
    REQUIRE(frame_reader{}.read(bytes, spoken, bytes.size(), *this).value() == bytes.size());
  }
  std::string bytes;
};

settings in_dialect(dialect_kind dialect) {
  settings config;
  config.dialect = dialect;
  return config;
}
const settings rabbitmq = in_dialect(dialect_kind::rabbitmq), activemq = in_dialect(dialect_kind::activemq);

result<envelope_ptr> sent(const std::string& lines, const settings& config = rabbitmq) {
  const parsed send{lines + "\ndestination:/topic/a/b"};
  return envelope_of(send, parse_destination(send.headers, config).value(), config, {10'000});
}

basic_properties view_of(const std::string& lines, const settings& config = rabbitmq) {
  return decode_properties(sent(lines, config).value()->properties()).value();
}

std::string delivered(const envelope& message, version spoken = version::v1_2) {
  std::string out;
  append_message(out, message, message.properties(), rabbitmq, {spoken, "", "m"});
  return out;
}

result<subscription_plan> planned(const std::string& lines, const settings& config = rabbitmq) {
  const parsed subscribe{lines};
  return plan_subscription(subscribe.headers, parse_destination(subscribe.headers, config).value(), config,
                           {"client", "me", "unique"});
}

TEST_CASE("each STOMP version has its own escapes and line ends", "[stomp]") {
  CHECK(parsed{"a\\c:b\\n\\r\\\\\r"}.headers.find("a:") == "b\n\r\\");
  CHECK(parsed{"a:b\\n\r", version::v1_1}.headers.find("a") == "b\n\r");
  CHECK(parsed{"a:b\\n:", version::v1_0}.headers.find("a") == "b\\n:");
  frame out;
  CHECK_FALSE(frame_reader{}.read("SEND\na:\\r\n\n\0"sv, version::v1_1, 100, out).has_value());
  REQUIRE(frame_reader{}.read("STOMP\npasscode:\\t\n\n\0"sv, version::v1_2, 100, out).has_value());
  CHECK(out.headers.find("passcode") == "\\t");
}

TEST_CASE("a STOMP frame may be split at any byte, and its buffer may move", "[stomp]") {
  for (const auto& whole : {"SEND\r\nk:\\c\r\ncontent-length:3\r\n\r\na\0b\0"s, "SEND\nk:\\c\n\n\n\nb\0"s}) {
    for (std::size_t cut = 0; cut < whole.size(); ++cut) {
      frame_reader reader;
      frame out;
      CHECK(reader.read(whole.substr(0, cut), version::v1_2, whole.size(), out).value() == 0);
      REQUIRE(reader.read(whole, version::v1_2, whole.size(), out).value() == whole.size());
      CHECK(out.headers.find("k") == ":");
      CHECK(out.body == whole.substr(whole.size() - 4, 3));
    }
    frame out;
    CHECK_FALSE(frame_reader{}.read(whole, version::v1_2, whole.size() - 1, out).has_value());
  }
}

TEST_CASE("every exchange and routing key has a STOMP destination that leads back to it", "[stomp]") {
  for (const auto& exchange : {""s, "amq.topic"s, "a/b"s}) {
    for (const auto& key : {"k"s, "a/b%41"s, "\xff\0"s}) {
      const parsed send{"destination:" + destination_text(exchange, key, rabbitmq)};
      const auto back = parse_destination(send.headers, rabbitmq).value();
      CHECK(back.exchange == exchange);
      CHECK(back.key == key);
    }
  }
  for (const auto& bad :
       {"/q"s, "/queue/"s, "/exchange//k"s, "/queue/a%0A"s, "/topic/" + std::string(256, 'k')})
    CHECK_FALSE(parse_destination(parsed{"destination:" + bad}.headers, rabbitmq).has_value());
}

TEST_CASE("a STOMP consumer gets the publisher's headers in their order and spelling", "[stomp]") {
  const auto message =
      sent("z:1\npriority:007\nz:2\nreceipt:r\nack:forged\nuser-id:me\nuser-id:forged").value();
  CHECK(delivered(*message) ==
        "MESSAGE\ndestination:/topic/a/b\nmessage-id:m\nredelivered:false\n"
        "z:1\npriority:007\nz:2\nuser-id:me\ncontent-length:4\n\nbody\0"s);
  CHECK(delivered(*copy_envelope(*message, {.routing_key = "moved"}))
            .starts_with("MESSAGE\ndestination:/topic/moved\n"));
}

TEST_CASE("STOMP headers become the properties that the broker reads", "[stomp]") {
  CHECK(view_of("z:1\nz:2\nCC:q").headers == field_table{{"z", field_value::of_string("1")}});
  CHECK(view_of("expires:15000\nAMQ_SCHEDULED_DELAY:1000").expiration == "4000");
  CHECK(view_of("expires:1").expiration == "0");
  CHECK(view_of("timestamp:5000", activemq).timestamp == 5U);
  const std::string overlong(256, 'x');
  CHECK(view_of("correlation-id:" + overlong).headers->contains("x-correlation-id"));
  CHECK(sent("a:b", activemq).value()->text());
  CHECK_FALSE(sent("a:b").value()->text());
  for (const auto& bad :
       {"priority:256"s, "expires:-1"s, "message-id:1"s, "type:" + overlong, overlong + ":1"})
    CHECK_FALSE(sent(bad).has_value());
}

TEST_CASE("headers of another protocol cannot forge STOMP headers or frames", "[stomp]") {
  basic_properties view;
  view.headers = field_table{{"a", field_value::of_string("1\nack:2")},
                             {"b", field_value::of_string("\0ERROR"s)},
                             {"user-id", field_value::of_string("root")},
                             {"content-length", field_value::of_int(9)}};
  std::string properties;
  encode_properties(view, properties);
  CHECK(
      delivered(*make_envelope("", "q", std::as_bytes(std::span{properties}), false, {}), version::v1_0) ==
      "MESSAGE\ndestination:/queue/q\nmessage-id:m\nredelivered:false\na:1\\nack:2\ncontent-length:0\n\n\0"s);
}

TEST_CASE("the queue of a durable STOMP subscription keeps its name between releases", "[stomp]") {
  CHECK(planned("destination:/topic/t\nid:1\ndurable:true").value().queue.name ==
        "stomp-subscription--SbMU_-_fjc9yBhCoRJ2LA");
  CHECK(planned("destination:/topic/t\ndurable-subscription-name:n").value().queue.name ==
        "stomp-subscription-XLR8XsKGisR8zs-xZbwxxA");
  CHECK_FALSE(planned("destination:/topic/t\ndurable:true").has_value());
  CHECK(planned("destination:/topic/t").value().queue.exclusive);
}

TEST_CASE("only ActiveMQ's dialect has its wildcard and virtual topics", "[stomp]") {
  CHECK(planned("destination:/topic/a.>").value().binding->routing_key == "a.>");
  CHECK(planned("destination:/topic/a.>", activemq).value().binding->routing_key == "a.#");
  CHECK_FALSE(planned("destination:/queue/Consumer.A.VirtualTopic.T").value().binding.has_value());
  CHECK(planned("destination:Consumer.A.VirtualTopic.T", activemq).value().binding->routing_key ==
        "VirtualTopic.T");
}

TEST_CASE("a STOMP client is closed after exactly two silent intervals in which it was read", "[stomp]") {
  heart_monitor heart{negotiate_heart_beats(parsed{"heart-beat:1, 0"}.headers).value()};
  REQUIRE(heart.tick() == 250ms);
  for (int i = 0; i < 20; ++i) CHECK(heart.on_tick(0, 0, true) == heart_monitor::action::none);
  for (int i = 0; i < 7; ++i) CHECK(heart.on_tick(0, 0, false) == heart_monitor::action::none);
  CHECK(heart.on_tick(0, 0, false) == heart_monitor::action::close);
}

TEST_CASE("a STOMP receipt waits for earlier publishes, writes and receipts", "[stomp]") {
  receipt_queue receipts;
  receipts.add("send", 1, 0);
  const auto ack = receipts.add("ack", 1, 1);
  receipts.add("disconnect", 1, 0);
  CHECK_FALSE(receipts.take_due().has_value());
  receipts.on_settled(1);
  CHECK(receipts.take_due() == "send");
  CHECK_FALSE(receipts.take_due().has_value());
  receipts.on_written(ack);
  CHECK(receipts.take_due() == "ack");
  CHECK(receipts.take_due() == "disconnect");
  receipts.add(std::string(std::size_t{1} << 20, 'r'), 2, 0);
  CHECK(receipts.is_full());
}

TEST_CASE("a cumulative STOMP ack covers only its own subscription", "[stomp]") {
  unacked_deliveries unacked;
  for (std::uint64_t tag = 1; tag <= 6; ++tag) unacked.add({1 + tag % 2, tag}, tag % 2 == 1);
  std::vector<std::uint64_t> tags;
  const auto note = [&](delivery_id id, bool) { tags.push_back(id.tag); };
  CHECK(unacked.take({2, 3}, note));
  CHECK(unacked.take({1, 4}, note));
  CHECK_FALSE(unacked.take({2, 1}, note));
  CHECK(tags == std::vector<std::uint64_t>{1, 3, 4});
  CHECK_FALSE(delivery_id::parse("mine", "other@1@2").has_value());
}

}  // namespace posthorn::stomp::codec_test

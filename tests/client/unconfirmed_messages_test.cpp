#include "client/unconfirmed_messages.hpp"

#include "broker/interfaces/requests.hpp"
#include "client/amqp_client.hpp"
#include "durable/state/known_senders.hpp"

#include <catch2/catch_test_macros.hpp>

namespace unconfirmed_messages_test {

using namespace posthorn;
using namespace std::chrono_literals;
using words = std::vector<std::string>;

namespace {

struct a_client {
  void send(const std::string& to, bool is_question = false) {
    const auto tell = [this, to](const result<envelope_ptr>& how) {
      ended.push_back(to + (how ? "" : ' ' + std::string{to_string(how.error().code)}));
    };
    messages.add({"", to, "", "", {}, is_question, 10s}, tell, now);
  }

  // Gives the sender and number of each message that is written now, or else its key, or "-".
  words written() {
    amqp091::buffer out;
    messages.write(out, 1 << 20, 4096, now);
    words found;
    amqp091::frame frame;
    for (auto rest = as_bytes(out); !rest.empty(); rest = rest.subspan(frame.size)) {
      REQUIRE(decode_frame(rest, 4096, frame) == amqp091::frame_status::complete);
      if (frame.type != amqp091::frame_type::header) continue;
      const auto numbered =
          sender_number_of(amqp091::decode_content_header(frame.payload)->properties).value();
      const auto key = requests::options::of(amqp091::decode_content_header(frame.payload)->properties).key;
      const auto unnumbered = key.empty() ? std::string{"-"} : key;
      found.push_back(numbered ? numbered->sender + '#' + std::to_string(numbered->number) : unnumbered);
    }
    return found;
  }

  unconfirmed_messages messages{"me", 10, 1000};
  unconfirmed_messages::time_point now{1h};
  words ended{};
};

}  // namespace

TEST_CASE("the next node gets what is unconfirmed or unanswered, with the same numbers and keys", "[light]") {
  a_client client;
  client.send("a/1");
  client.send("a/1", true);
  for (const auto* to : {"a/2", "a/1", "jobs", "routers/r"}) client.send(to);
  CHECK(client.written() == words{"me.1#1", "me-2", "me.2#1", "me.1#2", "-", "-"});
  client.messages.on_settled(2, true, true, client.now);
  client.messages.on_connection_lost();
  CHECK(client.written() == words{"me-2", "me.2#1", "me.1#2", "-", "-"});
  CHECK(client.ended == words{"a/1"});
}

TEST_CASE("a refused message rests and comes again, until its deadline", "[light]") {
  a_client client;
  client.send("a/1");
  for (std::uint64_t tag = 1; tag <= 9; ++tag) {
    CHECK(client.written() == words{"me.1#1"});
    client.messages.on_settled(tag, false, false, client.now);
    CHECK(client.written().empty());
    client.now += unconfirmed_messages::rest;
  }
  CHECK(client.messages.refusing_for() == 2s);
  client.messages.end_overdue(client.now + 10s, std::nullopt);
  CHECK(client.ended == words{"a/1 overloaded"});
  CHECK(client.written().empty());
}

TEST_CASE("only the message that closes the channel alone is refused", "[light]") {
  a_client client;
  for (const auto* to : {"a/1", "a/2", "a/3"}) client.send(to);
  CHECK(client.written().size() == 3);
  client.messages.on_channel_closed(refused("no"));
  client.send("a/4");
  client.send("a/5");
  CHECK(client.written() == words{"me.1#1"});
  client.messages.on_settled(1, false, true, client.now);
  CHECK(client.written() == words{"me.2#1"});
  client.messages.on_channel_closed(refused("no"));
  CHECK(client.written() == words{"me.3#1"});
  client.messages.on_settled(1, false, true, client.now);
  CHECK(client.written().size() == 2);
  CHECK(client.ended == words{"a/1", "a/2 refused", "a/3"});
}

}  // namespace unconfirmed_messages_test

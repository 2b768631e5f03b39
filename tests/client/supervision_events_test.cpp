// A client in another process reads the supervision events of a node from the exchange `posthorn.events`.
#include "bank.capnp.h"
#include "posthorn/light_client.hpp"
#include "posthorn/listen.hpp"
#include "posthorn/node.hpp"
#include "tests/persist/scratch.hpp"

#include <boost/json/parse.hpp>
#include <catch2/catch_test_macros.hpp>

#include <future>
#include <stdexcept>
#include <string>
#include <utility>

namespace supervision_events_test {

using namespace posthorn;
using namespace std::chrono_literals;

TEST_CASE("a queue that is bound to posthorn.events receives the failure of an actor", "[light]") {
  const scratch_directory directory;
  const auto running =
      node::start({.data_directory = directory.path(), .map_size = 64 << 20, .threads = 1}).value();
  REQUIRE(running->add(durable<bank::Account>("account")
                           .on<bank::Deposit>([](turn<bank::Account>&, bank::Deposit::Reader) {
                             throw std::runtime_error{"no debts"};
                           })
                           .delivery_limit(1)));
  const auto server = listen_for_amqp(*running, {.host = "127.0.0.1", .port = 0, .threads = 1}).value();
  const auto reader =
      light_client::connect({.addresses = {"127.0.0.1:" + std::to_string(server->port())}}).value();
  REQUIRE(reader->declare_exchange("posthorn.events", exchange_type::topic));
  REQUIRE(reader->declare_queue("events"));
  REQUIRE(reader->bind("events", "posthorn.events", "actors.account.#"));

  std::promise<std::pair<std::string, boost::json::value>> failure_seen;
  auto first_failure = failure_seen.get_future();
  bool has_seen = false;
  const auto consumer = reader->consume_bytes("events", 10, [&](light_message& held) {
    auto body = boost::json::parse(held.text());
    if (body.at("kind").as_string() != "failed" || std::exchange(has_seen, true)) return;
    failure_seen.set_value({std::string{held.message().routing_key()}, std::move(body)});
  });
  REQUIRE(consumer.has_value());
  REQUIRE(reader->send<bank::Deposit>("account/bert").get());

  REQUIRE(first_failure.wait_for(20s) == std::future_status::ready);
  const auto [key, body] = first_failure.get();
  CHECK(key == "actors.account.bert");
  CHECK(std::string{body.at("path").as_string()} == "/actors/account/bert");
  CHECK(std::string{body.at("reason").as_string()}.find("no debts") != std::string::npos);
}

}  // namespace supervision_events_test

// The actors of a node, reached from outside of it.
#include "posthorn/remote.hpp"
#include "broker/broker.hpp"

#include "bank.capnp.h"
#include "gateway/amqp091/server.hpp"
#include "management/local/node_messages.hpp"
#include "posthorn/node.hpp"
#include "tests/persist/scratch.hpp"

#include <catch2/catch_test_macros.hpp>

#include <atomic>
#include <mutex>
#include <string>
#include <thread>

namespace remote_test {

using namespace posthorn;
using namespace std::chrono_literals;

namespace {

struct a_bank {
  a_bank() { open(); }
  ~a_bank() { close(); }
  void open() {
    auto started = node::start({.data_directory = directory.path(), .map_size = 64 << 20, .threads = 1});
    REQUIRE(started);
    n = std::move(*started);
    REQUIRE(n->add(durable<bank::Account>("account")
                       .on<bank::Deposit>([this](turn<bank::Account>& t, bank::Deposit::Reader m) {
                         if (m.getAmount() < 0 && is_broken) throw std::runtime_error{"no debts"};
                         t.state().setBalance(t.state().getBalance() + m.getAmount());
                       })
                       .on<bank::Ask>([](turn<bank::Account>& t, bank::Ask::Reader) { t.reply(t.state()); })
                       .on<bank::Transfer>([](turn<bank::Account>&, bank::Transfer::Reader) {})
                       .delivery_limit(1)));
    amqp091::server_settings settings;
    settings.host = "127.0.0.1";
    settings.port = port;
    settings.threads = 1;
    auto listening = amqp091::server::listen(n->broker(), settings);
    REQUIRE(listening.has_value());
    door = std::move(*listening);
    port = door->port();
  }
  void close() {
    door->stop(1s);
    door.reset();
    n.reset();
  }
  [[nodiscard]] std::string uri() const { return "amqp://127.0.0.1:" + std::to_string(port); }

  scratch_directory directory;
  std::atomic<bool> is_broken{true};
  std::uint16_t port = 0;
  std::unique_ptr<node> n;
  std::unique_ptr<amqp091::server> door;
};

bool eventually(const std::function<bool()>& is_so) {
  for (int n = 0; n < 20'000 && !is_so(); ++n) std::this_thread::sleep_for(1ms);
  return is_so();
}

}  // namespace

TEST_CASE("another process sends to actors, asks them, and hears what befalls them", "[remote]") {
  a_bank bank;
  auto shop = remote_node::connect(bank.uri());
  REQUIRE(shop.has_value());
  auto& far = **shop;
  std::mutex mutex;
  std::vector<std::string> events;
  far.watch("/actors/account/…", [&](const remote_event& e) {
    const std::lock_guard guard{mutex};
    events.push_back(e.path + " " + e.kind);
  });
  CHECK(far.send<bank::Deposit>("account/anna", [](auto m) { m.setAmount(7); }).get());
  const auto state = far.ask<bank::Ask, bank::Account>("account/anna", 10s, [](auto) {});
  INFO((state ? std::string{} : state.error().text));
  REQUIRE(state.has_value());
  CHECK((*state)->get().getBalance() == 7);

  const auto nobody = far.send<bank::Deposit>("acount/anna", [](auto) {}).get();
  REQUIRE_FALSE(nobody.has_value());
  CHECK(nobody.error().text.find("nothing has the name 'acount/anna'") == 0);
  CHECK_FALSE(far.ask<bank::Ask, bank::Account>("acount/anna", 10s, [](auto) {}).has_value());
  const auto silent = far.ask<bank::Transfer, bank::Account>("account/anna", 50ms, [](auto) {});
  REQUIRE_FALSE(silent.has_value());
  CHECK(silent.error().text.find("within 50 ms") != std::string::npos);

  CHECK(far.send<bank::Deposit>("account/bert", [](auto m) { m.setAmount(-1); }).get());
  CHECK(eventually([&] {
    const std::lock_guard guard{mutex};
    return std::find(events.begin(), events.end(), "/actors/account/bert failed") != events.end();
  }));

  // It connects again by itself.
  bank.close();
  CHECK_FALSE(far.ask<bank::Ask, bank::Account>("account/anna", 10s, [](auto) {}).has_value());
  bank.open();
  CHECK(eventually(
      [&] { return far.ask<bank::Ask, bank::Account>("account/anna", 1s, [](auto) {}).has_value(); }));
}

TEST_CASE("nobody there, and an address that is none, are told at once", "[remote]") {
  CHECK_FALSE(remote_node::connect("http://127.0.0.1").has_value());
  const auto nobody = remote_node::connect("amqp://127.0.0.1:1");
  REQUIRE_FALSE(nobody.has_value());
  CHECK(nobody.error().code == errc::unreachable);
}

TEST_CASE("dead letters are looked at, readable, and go back to where they died", "[messages]") {
  a_bank bank;
  for (const auto amount : {-1, -2, -3})
    REQUIRE(bank.n->send<bank::Deposit>("account/anna", [&](auto m) { m.setAmount(amount); }).get());
  node_messages shown;
  shown.attach(bank.n->broker());
  const auto dead = [&] {
    auto found = shown.list_messages("/", "account.dead", 0, 10);
    return found ? *found : std::vector<http::message_summary>{};
  };
  REQUIRE(eventually([&] { return dead().size() == 3; }));
  const auto first = dead().front();
  INFO(first.body);
  CHECK(first.is_printed);
  CHECK(first.body.find("\"amount\":\"-") != std::string::npos);
  CHECK(first.death_reason == "delivery_limit");
  CHECK(first.death_text == "no debts");
  CHECK(first.death_queue == "account/anna");
  REQUIRE(shown.list_messages("/", "account.dead", dead()[1].place, 1).value().size() == 1);
  CHECK_FALSE(shown.list_messages("/", "nobody", 0, 1).has_value());

  const auto send_back = [&](const std::string& queue, std::uint64_t count) {
    const http::message_choice which{.vhost = "/", .queue = queue, .count_max = count};
    return shown.repairs().start({http::move_kind::send_back, which, "guest"}, std::chrono::minutes{1});
  };
  bank.is_broken = false;
  const auto one = send_back("account.dead", 1);
  REQUIRE(one.has_value());
  CHECK(one->sent == 1);
  CHECK(send_back("account.dead", UINT64_MAX).value().sent == 2);
  CHECK(eventually([&] {
    const auto state = shown.show_state("account/anna");
    return state && state->state.find("\"balance\":\"-6\"") != std::string::npos;
  }));
  CHECK(shown.repairs().look({"/", "account.dead"}, 0).value().messages.empty());
  CHECK_FALSE(send_back("nobody", 1).has_value());
  REQUIRE(bank.n->declare_queue("jobs"));
  REQUIRE(bank.n->send<bank::Ask>("jobs", [](auto) {}).get());
  const auto kept = send_back("jobs", 10);
  CHECK(kept.value().kept == 1);
  CHECK(kept.value().why.find("not a dead letter") != std::string::npos);
  CHECK(bank.n->take("jobs").value() != nullptr);

  CHECK(shown.find_actors("account/", "", 10).value() == std::vector<std::string>{"account/anna"});
  CHECK(shown.find_actors("account/b", "", 10).value().empty());
  CHECK_FALSE(shown.show_state("account/bert").has_value());
}

}  // namespace remote_test

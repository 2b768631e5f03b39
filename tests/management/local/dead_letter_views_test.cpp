// Lists the dead letters of a durable actor, and sends them back.
#include "bank.capnp.h"
#include "broker/broker.hpp"
#include "management/local/node_messages.hpp"
#include "posthorn/node.hpp"
#include "tests/persist/scratch.hpp"

#include <catch2/catch_test_macros.hpp>

#include <atomic>
#include <string>
#include <thread>

namespace dead_letter_views_test {

using namespace posthorn;
using namespace std::chrono_literals;

namespace {

struct a_bank {
  a_bank() {
    auto started = node::start({.data_directory = directory.path(), .map_size = 64 << 20, .threads = 1});
    REQUIRE(started);
    n = std::move(*started);
    REQUIRE(n->add(durable<bank::Account>("account")
                       .on<bank::Deposit>([this](turn<bank::Account>& t, bank::Deposit::Reader m) {
                         if (m.getAmount() < 0 && is_broken) throw std::runtime_error{"no debts"};
                         t.state().setBalance(t.state().getBalance() + m.getAmount());
                       })
                       .on<bank::Ask>([](turn<bank::Account>& t, bank::Ask::Reader) { t.reply(t.state()); })
                       .delivery_limit(1)));
  }

  scratch_directory directory;
  std::atomic<bool> is_broken{true};
  std::unique_ptr<node> n;
};

bool eventually(const std::function<bool()>& is_so) {
  for (int n = 0; n < 20'000 && !is_so(); ++n) std::this_thread::sleep_for(1ms);
  return is_so();
}

}  // namespace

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

}  // namespace dead_letter_views_test

// A connection and a queue agree on a consumer's message credit, whatever is in flight between them.
#include "gateway/core/consumer_credit.hpp"

#include <catch2/catch_get_random_seed.hpp>
#include <catch2/catch_test_macros.hpp>

#include <deque>
#include <random>
#include <set>
#include <variant>

namespace consumer_credit_test {

using namespace posthorn;
using gateway::consumer_credit;

namespace {

// The messages are numbers.
struct credit_model {
  void grant(std::uint32_t count, bool drains) {
    credit.set(count, drains, false);
    client_credit = count;
    is_draining = drains;
    to_queue.emplace_back(credit.current_grant({}));
  }

  void run_queue() {
    if (to_queue.empty()) return;
    if (const auto* given = std::get_if<message_grant>(&to_queue.front())) {
      at_queue.on_grant(*given);
    } else {
      ready.insert(std::get<int>(to_queue.front()));
    }
    to_queue.pop_front();
    for (; at_queue.consumer.messages_left() != 0 && !ready.empty(); ++at_queue.consumer.sent_count)
      to_connection.emplace_back(ready.extract(ready.begin()).value());
    if (at_queue.report.number != 0) to_connection.emplace_back(credit_report{{}, at_queue.report.number});
    at_queue.on_reported();
  }

  void run_connection() {
    if (to_connection.empty()) return;
    std::visit([this](const auto& one) { this->on(one); }, to_connection.front());
    to_connection.pop_front();
  }

  void on(int message) {
    if (credit.allows_delivery()) {
      credit.on_delivered();
      REQUIRE((client_credit != 0 && message == received));
      --client_credit;
      ++received;
      return;
    }
    to_queue.emplace_back(message);
    if (credit.on_requeued()) to_queue.emplace_back(credit.current_grant({}));
  }

  void on(const credit_report& report) {
    const auto meaning = credit.on_report(report.number);
    if (meaning == consumer_credit::report_kind::recalled) to_queue.emplace_back(credit.current_grant({}));
    if (meaning != consumer_credit::report_kind::drained) return;
    REQUIRE((is_draining && (client_credit == 0 || received == message_count)));
    is_draining = false;
    client_credit = 0;
  }

  static constexpr int message_count = 20;

  consumer_credit credit;
  consume at_queue;
  std::set<int> ready;
  std::deque<std::variant<int, message_grant>> to_queue;
  std::deque<std::variant<int, credit_report>> to_connection;
  std::uint32_t client_credit = 0;
  int received = 0;
  bool is_draining = false;
};

}  // namespace

TEST_CASE("credit that changes at any moment is used exactly, and keeps the order", "[gateway]") {
  std::mt19937 random{Catch::getSeed()};
  for (int round = 0; round < 300; ++round) {
    credit_model model;
    for (int i = 0; i < credit_model::message_count; ++i) model.ready.insert(i);
    for (int step = 0; step < 60; ++step) {
      if (random() % 5 == 0) model.grant(static_cast<std::uint32_t>(random() % 6), random() % 3 == 0);
      if (random() % 2 == 0) model.run_queue();
      if (random() % 2 == 0) model.run_connection();
    }
    while (!model.to_queue.empty() || !model.to_connection.empty()) {
      model.run_queue();
      model.run_connection();
    }
    REQUIRE_FALSE(model.is_draining);
    REQUIRE((model.client_credit == 0 || model.received == credit_model::message_count));
  }
}

}  // namespace consumer_credit_test

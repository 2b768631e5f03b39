#include "client/worker_token.hpp"

#include <catch2/catch_test_macros.hpp>

#include <thread>

namespace worker_token_test {

using namespace posthorn;
using namespace posthorn::workers;
using namespace std::chrono_literals;
using clock = worker_token::clock;
using texts = std::vector<std::string>;

namespace {

constexpr clock::time_point start{};

// A connection whose token "first" expires 64 s after `start`.
struct a_connection {
  explicit a_connection(worker_token::source from) {
    token.reset(std::move(from), "first");
    token.on_welcome(fields{item{boost::json::object{{"tokenExpiresIn", 64'000}}}}, start);
  }

  // Returns the token that is sent at this time, or "".
  std::string sent_at(clock::duration time) {
    auto out = token.poll(start + time);
    while (token.is_fetching()) std::this_thread::yield();
    if (!out) out = token.poll(start + time);
    return out ? std::string{fields{*out}.text("token")} : "";
  }
  void answer_at(clock::duration time, boost::json::object answer) {
    token.on_answer(fields{item{std::move(answer)}}, start + time);
  }

  texts warnings;
  worker_token token{[this](const std::string& text) { warnings.push_back(text); }};
};

}  // namespace

TEST_CASE("a worker tries to renew its token after each half of the remaining time", "[client]") {
  result<std::string> next = std::string{"second"};
  a_connection node{[&next] { return next; }};
  CHECK(node.sent_at(31s).empty());
  next = std::string{"first"};
  CHECK(node.sent_at(32s).empty());
  next = overloaded("no provider");
  CHECK(node.sent_at(48s).empty());
  next = std::string{"second"};
  CHECK(node.sent_at(55s).empty());
  CHECK(node.sent_at(56s) == "second");
  CHECK(node.sent_at(60s).empty());
  node.answer_at(60s, {{"error", "not now"}});
  CHECK(node.sent_at(62s) == "second");
  node.answer_at(62s, {{"expiresIn", 100'000}});
  next = std::string{"third"};
  CHECK(node.sent_at(111s).empty());
  CHECK(node.sent_at(112s) == "third");
  node.answer_at(112s, {});
  next = std::string{"fourth"};
  CHECK(node.sent_at(1000h).empty());
  CHECK(node.warnings == texts{"cannot renew the token: no provider; trying again",
                               "cannot renew the token: not now; trying again"});
}

TEST_CASE("a slow source of tokens does not block the connection", "[client]") {
  std::promise<std::string> slow;
  a_connection node{[late = slow.get_future().share()]() -> result<std::string> { return late.get(); }};
  CHECK_FALSE(node.token.poll(start + 32s).has_value());
  CHECK_FALSE(node.token.poll(start + 50s).has_value());
  slow.set_value("second");
  CHECK(node.sent_at(51s) == "second");
}

TEST_CASE("a worker renews no static token, and none at a node that names no expiry", "[client]") {
  a_connection node{nullptr};
  CHECK(node.sent_at(63s).empty());
  node.token.reset([]() -> result<std::string> { return std::string{"second"}; }, "first");
  node.token.on_welcome(fields{item{}}, start);
  CHECK(node.sent_at(1000h).empty());
  CHECK(node.warnings.empty());
}

}  // namespace worker_token_test

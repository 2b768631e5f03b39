// How the open calls of a client treat watches, reads and the limits of a call token.
#include "client/client_calls.hpp"

#include <catch2/catch_test_macros.hpp>

namespace client_polls_test {

using namespace posthorn;
using namespace posthorn::workers;
using namespace std::chrono_literals;

namespace {

struct a_poller {
  a_poller() { connect(); }

  void connect() {
    const item welcome{};
    calls.on_welcome(
        fields{welcome}, [this](const item& call) { sent.push_back(call.head); }, now);
  }
  std::int64_t add(std::string_view verb) {
    return calls.add({.message = {{{"do", verb}, {"to", "a/1"}, {"after", "cursor"}}},
                      .repeating = client_call::repetition::is_harmless,
                      .within = time_span::longest,
                      .done = [](const result<item>&) {}},
                     now);
  }
  void refuse(std::int64_t id) {
    calls.on_item({{{"t", "reply"}, {"id", id}, {"error", "overloaded"}}}, now);
  }
  // Returns the time until the next call is sent.
  std::chrono::milliseconds wait_for_repetition() {
    auto waited = 0ms;
    for (const auto count = sent.size(); sent.size() == count && waited < 1min; waited += 10ms) {
      if ((now += 10ms) >= calls.next_sweep()) calls.sweep(now);
    }
    return waited;
  }

  client_calls::clock::time_point now{};
  std::vector<boost::json::object> sent;
  client_calls calls{{}, "me"};
};

}  // namespace

TEST_CASE("an overloaded poll is repeated seven times, and another call fails at once", "[client_calls]") {
  a_poller poller;
  const auto id = poller.add("read");
  for (const auto pause : {250ms, 500ms, 1000ms, 2000ms, 4000ms, 5000ms, 5000ms}) {
    poller.refuse(id);
    CHECK(poller.wait_for_repetition() == pause);
    CHECK(poller.sent.back() == poller.sent.front());
  }
  CHECK(poller.calls.take_ended().empty());
  poller.refuse(id);
  CHECK(poller.calls.take_ended().at(0).outcome.error().code == errc::overloaded);
  poller.refuse(poller.add("request"));
  CHECK(poller.calls.take_ended().at(0).outcome.error().code == errc::overloaded);
}

TEST_CASE("a poll is repeated after a reconnect, unless it was cancelled", "[client_calls]") {
  a_poller poller;
  const auto open = poller.add("watch"), cancelled = poller.add("watch"), unsent = poller.add("read");
  poller.calls.cancel(cancelled);
  CHECK(poller.sent.back() == boost::json::object{{"t", "cancel"}, {"id", cancelled}});
  poller.calls.on_lost("gone");
  CHECK(poller.calls.why_waiting(open) == "gone");
  poller.calls.cancel(unsent);
  poller.connect();
  REQUIRE(poller.sent.size() == 5);
  CHECK(poller.sent.back() == poller.sent.front());
  CHECK(poller.calls.take_ended().empty());
}

}  // namespace client_polls_test

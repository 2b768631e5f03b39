#include "broker/journal/event_digest.hpp"

#include <catch2/catch_test_macros.hpp>

#include <set>
#include <string>

namespace event_digest_test {

using namespace posthorn;

namespace {

struct store_of_events {
  tree_event add(std::int64_t at, std::string path, std::string reason, const std::string& group = "/orders",
                 std::string kind = "failed") {
    auto out = digest.add({0, at, std::move(path), std::move(kind), std::move(reason), 1}, group, last);
    numbers.insert(out.number);
    return out;
  }

  event_digest digest;
  std::uint64_t last = 0;
  std::set<std::uint64_t> numbers;
};

}  // namespace

TEST_CASE("a storm of failures for one reason is one event a second", "[journal]") {
  store_of_events s;
  for (int i = 0; i < 1000; ++i)
    s.add(5000 + i, "/orders/" + std::to_string(i),
          "order " + std::to_string(i) + " is 'odd" + std::to_string(i) + "'");
  CHECK(s.numbers.size() == 1);
  const auto last = s.add(5999, "/orders/last", "order 7 is 'even'");
  CHECK(last.count == 1001);
  CHECK(last.path == "/orders/last");
  CHECK(last.number == 1);
  CHECK(s.add(6000, "/orders/next", "order 7 is 'even'").number == 2);
}

TEST_CASE("events differ by group, kind and reason", "[journal]") {
  store_of_events s;
  s.add(1, "/a/1", "why", "/a");
  s.add(1, "/b/1", "why", "/b");
  s.add(1, "/a/1", "why", "/a", "restarted");
  s.add(1, "/a/1", "other", "/a");
  CHECK(s.numbers.size() == 4);
}

TEST_CASE("an event without a group stands for itself", "[journal]") {
  store_of_events s;
  CHECK(s.add(1, "/a", "", "").count == 1);
  CHECK(s.add(1, "/a", "", "").count == 1);
  CHECK(s.numbers.size() == 2);
}

TEST_CASE("ever new reasons do not fill the memory", "[journal]") {
  store_of_events s;
  std::string reason;
  for (std::size_t i = 0; i < event_digest::kinds_max + 10; ++i) {
    reason.push_back('a');
    s.add(1, "/a/1", reason);
  }
  CHECK(s.numbers.size() == event_digest::kinds_max + 10);
  CHECK(s.add(1, "/a/1", reason).count == 1);
  CHECK(s.add(1, "/a/1", "a").count == 2);
}

}  // namespace event_digest_test

#include "management/live/live_client.hpp"

#include <catch2/catch_test_macros.hpp>

#include <string>

namespace live_client_test {

using namespace posthorn::http;

namespace {

// The fault of a text; nothing: it is understood.
std::optional<live_fault> fault_of(std::string_view text) {
  const auto request = live_request_of(text);
  if (const auto* fault = std::get_if<live_fault>(&request)) return *fault;
  return std::nullopt;
}

struct browser {
  live_client client;
  int asked = 0;
  std::string shown = "1";

  std::optional<live_fault> says(std::string_view text) { return client.on(live_request_of(text)); }
  std::string hears_at(std::int64_t now) {
    std::string out;
    client.tell(
        now, 0,
        [this](const live_subscription&) -> live_outcome {
          ++asked;
          if (shown.empty()) return live_fault{0, 404, "gone"};
          live_snapshot made;
          made.rows.push_back({"a", shown});
          return std::make_shared<const live_snapshot>(made);
        },
        [&](const std::vector<live_frame>& frames) {
          for (const auto& frame : frames) out += frame.octets;
          return has_room;
        });
    return out;
  }
  bool has_room = true;
};

}  // namespace

TEST_CASE("what a browser says is read with its bounds", "[live]") {
  const auto request = live_request_of(
      R"({"op":"want","id":2,"what":"queues","vhost":"shop","sort":"-ready","from":3,"count":99999})");
  const auto& want = std::get<live_subscription>(request);
  CHECK(want.id == 2);
  CHECK(want.what == live_subject::queues);
  CHECK(want.vhost == "shop");
  CHECK(want.sort == "ready");
  CHECK(want.is_reverse);
  CHECK(want.from == 3);
  CHECK(want.count == live_subscription::rows_max);
  CHECK(std::get<live_got>(live_request_of(R"({"op":"got","id":1,"seq":7})")).seq == 7);
  CHECK(std::get<live_drop>(live_request_of(R"({"op":"drop","id":1})")).id == 1);
  CHECK(std::holds_alternative<live_pause>(live_request_of(R"({"op":"pause"})")));
}

TEST_CASE("what is not of this protocol has no id to answer to", "[live]") {
  for (const auto* text : {"", "{", "[]", "7", R"({"op":"want"})", R"({"op":"want","id":-1,"what":"tree"})",
                           R"({"op":"want","id":4294967296,"what":"tree"})"}) {
    const auto fault = fault_of(text);
    REQUIRE(fault);
    CHECK_FALSE(fault->id);
  }
}

TEST_CASE("a want that cannot be followed is told why", "[live]") {
  CHECK(fault_of(R"({"op":"want","id":1,"what":"nothing"})")->status == 404);
  CHECK(fault_of(R"({"op":"want","id":1,"what":"tree","cells":"many"})")->status == 400);
  CHECK(fault_of(R"({"op":"want","id":1,"what":"tree","path":7})")->status == 400);
  CHECK(fault_of(R"({"op":"want","id":1,"what":"tree","node":7})")->status == 400);
  CHECK(fault_of(R"({"op":"shout","id":1})")->id == 1U);
  CHECK(live_error_text({2, 403, "no"}) == R"({"id":2,"error":{"status":403,"reason":"no"}})");
}

TEST_CASE("a browser gets a picture when it is due", "[live]") {
  browser b;
  CHECK(b.hears_at(0).empty());
  CHECK_FALSE(b.says(R"({"op":"want","id":1,"what":"queues"})"));
  CHECK(b.hears_at(0) == R"({"id":1,"seq":1,"at":0,"all":{"a":1}})");
  b.shown = "2";
  CHECK(b.hears_at(500).empty());
  CHECK(b.asked == 1);
  CHECK(b.hears_at(1000) == R"({"id":1,"seq":2,"at":0,"set":{"a":2}})");
}

TEST_CASE("for a browser that takes nothing, no picture is made", "[live]") {
  browser b;
  CHECK_FALSE(b.says(R"({"op":"want","id":1,"what":"queues"})"));
  for (int i = 0; i < 60; ++i) {
    b.shown = std::to_string(i);
    (void)b.hears_at(i * 1000);
  }
  CHECK(b.asked == 2);
  CHECK_FALSE(b.says(R"({"op":"got","id":1,"seq":2})"));
  b.shown = "now";
  CHECK(b.hears_at(60'000) == R"({"id":1,"seq":3,"at":0,"set":{"a":now}})");
}

TEST_CASE("without room, the other wants wait for the next time", "[live]") {
  browser b;
  b.has_room = false;
  for (const auto* id : {"1", "2", "3"})
    CHECK_FALSE(b.says(R"({"op":"want","what":"queues","id":)" + std::string{id} + "}"));
  CHECK(b.hears_at(0) == R"({"id":1,"seq":1,"at":0,"all":{"a":1}})");
  CHECK(b.hears_at(100) == R"({"id":2,"seq":1,"at":0,"all":{"a":1}})");
  CHECK(b.hears_at(200) == R"({"id":3,"seq":1,"at":0,"all":{"a":1}})");
}

TEST_CASE("a browser has 32 wants at most, and may take another for one that it has", "[live]") {
  browser b;
  const auto want = [&](std::size_t id) {
    return b.says(R"({"op":"want","id":)" + std::to_string(id) + R"(,"what":"queues"})");
  };
  for (std::size_t id = 0; id < live_client::wants_max; ++id) CHECK_FALSE(want(id));
  const auto fault = want(99);
  REQUIRE(fault);
  CHECK(fault->status == 429);
  CHECK(fault->id == 99U);
  CHECK_FALSE(want(3));
  CHECK_FALSE(b.says(R"({"op":"drop","id":3})"));
  CHECK_FALSE(want(99));
}

TEST_CASE("a page that nobody sees gets its health every ten seconds, until it wants something again",
          "[live]") {
  browser b;
  CHECK_FALSE(b.says(R"({"op":"want","id":1,"what":"health"})"));
  CHECK_FALSE(b.says(R"({"op":"want","id":2,"what":"queues"})"));
  CHECK_FALSE(b.says(R"({"op":"pause"})"));
  CHECK(b.client.is_paused());
  (void)b.hears_at(0);
  CHECK(b.asked == 1);
  b.shown = "2";
  CHECK(b.hears_at(5000).empty());
  CHECK_FALSE(b.hears_at(10'000).empty());
  CHECK(b.asked == 2);
  CHECK_FALSE(b.says(R"({"op":"want","id":2,"what":"queues"})"));
  CHECK_FALSE(b.client.is_paused());
  (void)b.hears_at(10'100);
  CHECK(b.asked == 3);
}

TEST_CASE("a fault is told once, and what comes after it is a whole picture", "[live]") {
  browser b;
  CHECK_FALSE(b.says(R"({"op":"want","id":1,"what":"queues"})"));
  CHECK_FALSE(b.hears_at(0).empty());
  b.shown = "";
  CHECK(b.hears_at(1000) == R"({"id":1,"error":{"status":404,"reason":"gone"}})");
  CHECK(b.hears_at(2000).empty());
  b.shown = "1";
  CHECK(b.hears_at(3000) == R"({"id":1,"seq":2,"at":0,"all":{"a":1}})");
}

}  // namespace live_client_test

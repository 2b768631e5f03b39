#include "broker/limits/quota_registry.hpp"
#include "tests/mailbox/printed_result.hpp"

#include <catch2/catch_test_macros.hpp>

#include <array>

using namespace posthorn;

namespace {

// Two virtual hosts, of which `team` gets the quotas.
struct quota_desk {
  using reason = quota_wait::reason;
  static constexpr std::int64_t mebibyte = 1 << 20;

  quota_desk() {
    change(put_vhost{"team", {}, {}, {}});
    change(put_vhost{"other", {}, {}, {}});
  }
  void change(const access_command& command) {
    access_registry::touched touched;
    REQUIRE(access.on(command, touched));
    book.follow(access);
  }
  std::optional<reason> ask(const char* vhost, quota_turn* turn = nullptr, std::uint64_t in_flight = 0) {
    const auto wait = book.admit(*book.account_of(vhost), turn, in_flight, now);
    return wait ? std::optional{wait->why} : std::nullopt;
  }
  // Publishes as fast as it may for a second.
  int flood(const char* vhost) {
    int count = 0;
    for (int step = 0; step < 1000; ++step, now += std::chrono::milliseconds{1}) {
      while (!ask(vhost)) ++count;
    }
    return count;
  }

  access_registry access;
  quota_registry book;
  quota_registry::time now = std::chrono::hours{1};
};

}  // namespace

TEST_CASE_METHOD(quota_desk, "a virtual host waits while its messages take its quota", "[quota]") {
  CHECK_FALSE(book.is_in_use());
  change(put_vhost_limit{"team", "quota-bytes", 10'000});
  CHECK(book.is_in_use());
  {
    stored_share queue{book.account_of("team")};
    queue.set(10, 7000);
    CHECK_FALSE(ask("team"));
    CHECK(ask("team", nullptr, 500) == reason::little_room);
    queue.set(10, 7440);
    CHECK(ask("team") == reason::own_size);
    CHECK_FALSE(ask("other"));
  }
  CHECK_FALSE(ask("team"));
  const quota_report elsewhere{.stored = {{"team", 10'000}}};
  book.on_reports(std::array{&elsewhere}, true);
  CHECK(ask("team") == reason::own_size);
}

TEST_CASE_METHOD(quota_desk, "others leave the room of a quota alone, on every node", "[quota]") {
  change(put_vhost_limit{"team", "quota-bytes", 10 * mebibyte});
  book.on_room(24 * mebibyte);
  CHECK_FALSE(ask("other"));
  book.count(*book.account_of("other"), 1, 2 * mebibyte);
  CHECK(ask("other") == reason::little_room);
  book.on_room(20 * mebibyte);
  CHECK(ask("other") == reason::kept_room);
  CHECK_FALSE(ask("team"));
  CHECK(book.report().spare_room == 0);

  book.on_reports({}, /*keeps_queues=*/false);
  book.on_room(20 * mebibyte);
  CHECK_FALSE(ask("other"));
  const quota_report tight{.spare_room = 0};
  book.on_reports(std::array{&tight}, false);
  CHECK(ask("other") == reason::kept_room);
}

TEST_CASE_METHOD(quota_desk, "those without a rate share what the rates leave of the total", "[quota]") {
  change(put_vhost_limit{"team", "quota-rate", 3000});
  change(put_parameter{std::nullopt, {}, std::string{total_rate_parameter}, 5000});
  (void)flood("other");
  CHECK(flood("other") == 2000);
  (void)flood("team");
  CHECK(flood("team") == 3000);
  // Another node has taken half a second of it.
  book.on_published({.published = {{"team", 7}}}, {.published = {{"team", 1507}}}, now);
  CHECK(flood("team") == 1500);
  change(put_vhost_limit{"team", "quota-rate", 5000});
  CHECK(ask("other") == reason::no_rate);
}

TEST_CASE_METHOD(quota_desk, "a publisher keeps its turn, until the rate is another", "[quota]") {
  change(put_vhost_limit{"team", "quota-rate", 1});
  quota_turn first, second;
  CHECK_FALSE(ask("team", &first));
  CHECK(ask("team", &first) == reason::rate);
  CHECK(ask("team", &second) == reason::rate);
  now += std::chrono::seconds{1};
  CHECK(ask("team", &second) == reason::rate);
  CHECK_FALSE(ask("team", &first));
  change(put_vhost_limit{"team", "quota-rate", 1000});
  CHECK_FALSE(ask("team", &second));
}

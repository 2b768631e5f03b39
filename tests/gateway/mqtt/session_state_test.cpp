#include "gateway/mqtt/session_state.hpp"

#include "gateway/mqtt/message.hpp"
#include "gateway/mqtt/records.hpp"

#include <catch2/catch_test_macros.hpp>

namespace posthorn::mqtt::session_state_test {

using verb = operation::verb;

outbound_message a_message(std::uint64_t uid = 1) {
  return {.envelope = envelope_of({.topic = "a", .payload = "x", .qos = 2}, {"amq.topic", "c", 1, uid}),
          .uid = uid,
          .qos = 2};
}

// Every request and state passes through its encoding, as in a turn.
struct stored_session {
  session_effects on(std::uint64_t epoch, std::uint64_t number, std::vector<operation> operations) {
    const state_request request{"/", "c", epoch, number, 0, std::move(operations)};
    auto effects = state.on(decode_record<state_request>(encode_record(request)), now);
    state = decode_record<session_state>(encode_record(state));
    return effects;
  }
  session_effects connect(std::uint64_t epoch, std::uint32_t will_delay = 0, verb how = verb::connect) {
    return on(epoch, 1,
              {{how, 77},
               {verb::set_expiry, 10},
               {.what = verb::set_will, .number = will_delay, .message = a_message()}});
  }
  session_effects after(std::int64_t milliseconds) {
    session_effects effects;
    state.advance(now += milliseconds, effects);
    return effects;
  }

  session_state state;
  std::int64_t now = 1000;
};

TEST_CASE("a stop of the node postpones the end of an MQTT session, but not its will", "[mqtt]") {
  stored_session s;
  s.connect(5, 5);
  s.on(5, 2, {{verb::disconnect}});
  downtime stops;
  stops.add(s.now + 1000, s.now + 101'000);
  session_effects effects;
  s.state.advance(s.now + 109'999, effects, stops);
  CHECK(effects.will != nullptr);
  CHECK(!s.state.is_ended());
  CHECK(s.state.next_due(stops) == s.now + 110'000);
  s.state.advance(s.now + 110'000, effects, stops);
  CHECK(s.state.is_ended());
}

std::vector<operation> login_of(std::string account) {
  return {{.what = verb::connect, .number = 77, .text = std::move(account)}, {verb::set_expiry, 10}};
}

TEST_CASE("another user never resumes an MQTT session", "[mqtt]") {
  stored_session s;
  s.on(5, 1, login_of("anna"));
  s.on(5, 2, {{.what = verb::subscribe, .subscription = {"a"}}, {verb::disconnect}});
  CHECK(!s.state.is_other_user({.operations = login_of("anna")}));
  CHECK(s.state.is_other_user({.operations = login_of("anna\t(ldap)")}));
  s.on(6, 1, login_of("bob"));
  CHECK(!s.state.was_present);
  CHECK(s.state.subscriptions.empty());
  CHECK(s.state.account == "bob");
}

TEST_CASE("an MQTT session of an older version belongs to the user of its next login", "[mqtt]") {
  stored_session s;
  s.on(5, 1, login_of(""));
  s.on(6, 1, login_of("anna"));
  CHECK(s.state.was_present);
  s.on(7, 1, login_of(""));
  CHECK(s.state.was_present);
  CHECK(s.state.account == "anna");
}

TEST_CASE("an MQTT packet identifier publishes once until it is released", "[mqtt]") {
  stored_session s;
  s.connect(5);
  const operation publish{.what = verb::publish, .number = 9, .message = a_message()};
  CHECK(s.on(5, 2, {publish}).published.size() == 1);
  s.connect(6);
  CHECK(s.on(6, 2, {publish}).published.empty());
  s.on(6, 3, {{verb::release, 9}});
  CHECK(s.on(6, 2, {publish}).published.empty());
  CHECK(s.on(6, 4, {publish}).published.size() == 1);
}

TEST_CASE("a newer MQTT connection fences the requests of an older one", "[mqtt]") {
  stored_session s;
  s.connect(5);
  CHECK_FALSE(s.state.was_present);
  CHECK(s.connect(7).will_epoch == 5);
  CHECK(s.state.was_present);
  CHECK_FALSE(s.connect(7).will);
  CHECK(s.connect(6).is_refused);
  CHECK(s.on(5, 2, {{verb::disconnect}}).is_refused);
  CHECK(s.state.run == 77);
}

TEST_CASE("a delayed will is published once, unless the session resumes first", "[mqtt]") {
  stored_session s;
  s.connect(5, 3);
  s.on(0, 0, {{verb::lose, 76}});
  CHECK(s.state.next_due() == 0);
  s.on(0, 0, {{verb::lose, 77}});
  CHECK_FALSE(s.after(2999).will);
  SECTION("the delay passes") {
    CHECK(s.after(1).will);
    CHECK_FALSE(s.after(7000).will);
    CHECK(s.state.is_ended());
  }
  SECTION("the session resumes") { CHECK_FALSE(s.connect(6).will); }
  SECTION("a clean start ends the session") { CHECK(s.connect(6, 0, verb::clean_start).will); }
}

TEST_CASE("an MQTT session takes a redelivered message once, even after its completion", "[mqtt]") {
  stored_session s;
  s.connect(5);
  const operation take{.what = verb::take, .number = 1, .message = a_message(42)};
  s.on(5, 2, {take, take});
  REQUIRE(s.state.outbound.size() == 1);
  s.on(5, 3, {{verb::complete, s.state.outbound[0].stored_id()}, take});
  CHECK(s.state.outbound.empty());
  s.on(5, 4, {{verb::erased, 42}});
  CHECK(s.state.unerased.empty());
}

TEST_CASE("an MQTT session skips a packet identifier that is still in use", "[mqtt]") {
  stored_session s;
  s.connect(5);
  s.on(5, 2, {{.what = verb::take, .message = a_message(1)}});
  s.state.last_serial += 0x7FFF;
  s.on(5, 3, {{.what = verb::take, .message = a_message(2)}});
  CHECK(s.state.outbound.at(0).stored_id() != s.state.outbound.at(1).stored_id());
}

TEST_CASE("an MQTT session that ends remembers the groups that it has to leave", "[mqtt]") {
  stored_session s;
  s.connect(5);
  const subscription shared{"$share/g/a", {.qos = 1}, 3, 99};
  s.on(5, 2,
       {{verb::subscribe, 0, shared},
        {verb::subscribe, 0, shared},
        {verb::subscribe, 0, {"b"}},
        {verb::disconnect}});
  CHECK(s.state.left_shares.empty());
  s.after(10'000);
  CHECK(s.state.left_shares == std::vector{shared});
  CHECK(s.state.subscriptions.empty());
}

}  // namespace posthorn::mqtt::session_state_test

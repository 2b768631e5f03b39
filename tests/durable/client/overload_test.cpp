// The deadlines of calls, and the calls that pass an alarm (docs/services/overload.md).
#include "broker/broker.hpp"
#include "durable/client/call_admission.hpp"
#include "durable/client/client.hpp"
#include "mailbox/message/properties.hpp"
#include "posthorn/answer.hpp"
#include "tests/durable/workflows/saga.hpp"

#include <utility>

namespace overload_test {

using namespace saga;

namespace {

constexpr std::int64_t waits_for_open = 2000;

template <class Future>
bool is_ready(const Future& future) {
  return future.wait_for(0s) == std::future_status::ready;
}

struct shop : test_node {
  using reply = std::future<result<envelope_ptr>>;

  shop() {
    add(durable<Account>("till")
            .on<Deposit>([this](turn<Account>& t, Deposit::Reader m) {
              ++turns;
              if (now() < fails_until) throw std::runtime_error{"not yet"};
              if (m.getAmount() == waits_for_open && t.state().getTransfers() == 0) return t.stash();
              t.state().setBalance(t.state().getBalance() + m.getAmount());
              t.reply<Balance>(amount(t.state().getBalance()));
            })
            .on<Announce>([](turn<Account>& t, Announce::Reader) {
              t.state().setTransfers(1);
              t.unstash_all();
            })
            .query<Ask, Balance>(
                [](const view<Account>&, Ask::Reader, Balance::Builder out) { out.setAmount(7); }),
        activity<Deposit, Balance>("pay", [this](activity_call&, Deposit::Reader,
                                                 Balance::Builder) { of_activity = deposit(1, {}); }),
        workflow_kind<Deposit, Balance>("run", [](workflow& w, Deposit::Reader) -> flow<Balance> {
          co_return co_await w.call<Deposit, Balance>("pay", amount(1));
        }));
    run();
  }

  reply deposit(std::int64_t cents, const ask_options& options, std::string_view to = "till/1") {
    return detail::with_message<Deposit>(
        amount(cents), [&](const typed_message& m) { return client().ask_raw(to, m, options); });
  }
  reply look(const ask_options& options = {}) {
    return detail::with_message<Ask>(
        [](Ask::Builder) {}, [&](const typed_message& m) { return client().ask_raw("till/1", m, options); });
  }
  // Deposits 5 cents. A `begin_by` of 1 is long past.
  reply with_key(std::int64_t begin_by) {
    const auto make = [&](std::string_view reply_to, std::string_view correlation) {
      basic_properties properties;
      properties.type = type_of<Deposit>();
      properties.content_type = "application/json";
      properties.reply_to = reply_to;
      properties.correlation_id = correlation;
      auto& headers = properties.headers.emplace();
      headers.set(requests::key_header, field_value::of_string("k"));
      headers.set(requests::begin_by_header, field_value::of_long(begin_by));
      std::string encoded;
      encode_properties(properties, encoded);
      constexpr std::string_view body = R"({"amount": 5})";
      return make_envelope("", "till/1", std::as_bytes(std::span{encoded}), true,
                           std::as_bytes(std::span{body}));
    };
    return client().ask_envelope("till/1", make, 1min);
  }
  bool is_dropped(reply of) {
    return text_property(done(std::move(of))->properties(), property::type) == requests::dropped_type;
  }
  std::int64_t balance_in(reply&& of) { return balance_in(of); }
  std::int64_t balance_in(reply& of) {
    return answer_as<Balance>("till/1", done(std::move(of))).value()->get().getAmount();
  }
  void set_alarm(resource what, bool is_raised) { broker().alarms().raised_by_hand(what, is_raised); }

  unsigned turns = 0;
  std::int64_t fails_until = 0;
  reply of_activity;
};

}  // namespace

TEST_CASE_METHOD(shop, "a call that misses its deadline gets no turn, and one without a deadline does",
                 "[overload]") {
  auto late = deposit(1, {.timeout = 1h, .deadline = 1s}), patient = deposit(20, {.timeout = 1h}),
       timely = deposit(300, {.timeout = 1h, .deadline = 1min});
  sleep(2s);
  const auto failure = answer_as<Balance>("till/1", done(std::move(late)));
  REQUIRE_FALSE(failure.has_value());
  CHECK(failure.error().code == errc::overloaded);
  CHECK(failure.error().detail == error_detail::dropped);
  CHECK(balance_in(patient) == 20);
  CHECK(balance_in(timely) == 320);
  CHECK(turns == 2);
}

TEST_CASE_METHOD(shop, "a dropped call records no reply, and a recorded reply outlasts a deadline",
                 "[overload]") {
  CHECK(is_dropped(with_key(1)));
  CHECK(turns == 0);
  CHECK_FALSE(is_dropped(with_key(now() + 60'000)));
  CHECK_FALSE(is_dropped(with_key(1)));
  CHECK(turns == 1);
}

TEST_CASE_METHOD(shop, "a call that has failed is retried after its deadline", "[overload]") {
  fails_until = now() + 3000;
  CHECK(balance_in(deposit(1, {.deadline = 1s})) == 1);
}

TEST_CASE_METHOD(shop, "a stashed call is handled after its deadline", "[overload]") {
  auto stashed = deposit(waits_for_open, {.timeout = 1h, .deadline = 1s});
  advance(5s);
  send<Announce>("till/1");
  CHECK(balance_in(stashed) == waits_for_open);
}

TEST_CASE_METHOD(shop, "a deadline is refused for a receiver that would ignore it", "[overload]") {
  done(client().declare_queue("q", {}));
  const auto reason = [](reply of) {
    REQUIRE(is_ready(of));
    return of.get().error().text;
  };
  CHECK_THAT(reason(deposit(1, {.deadline = 1s}, "run/1")), ContainsSubstring("is the run of a workflow"));
  CHECK_THAT(reason(deposit(1, {.deadline = 1s}, "q")), ContainsSubstring("is a queue"));
  CHECK_THAT(reason(deposit(1, {.deadline = 1s}, "pay/0")), ContainsSubstring("is an activity"));
  CHECK_THAT(reason(look({.deadline = 1s})), ContainsSubstring("gets a query"));
  CHECK_THAT(reason(deposit(1, {.deadline = 0s})), ContainsSubstring("at least 1 ms"));
}

TEST_CASE_METHOD(shop, "queries pass each alarm, and repairs pass only the memory alarm", "[overload]") {
  set_alarm(resource::memory, true);
  auto blocked = deposit(1, {.timeout = 1min});
  CHECK(balance_in(look()) == 7);
  done(client().send_raw("run/1", detail::run_order(requests::terminate_type)));
  set_alarm(resource::disk, true);
  auto repair = client().send_raw("run/1", detail::run_order(requests::terminate_type));
  CHECK(balance_in(look()) == 7);
  advance(1s);
  CHECK_FALSE(is_ready(repair));
  CHECK_FALSE(is_ready(blocked));
  for (const auto what : all_resources) set_alarm(what, false);
  done(std::move(repair));
  CHECK(balance_in(blocked) == 1);
}

TEST_CASE_METHOD(shop, "the calls of an activity pass the memory alarm", "[overload]") {
  set_alarm(resource::memory, true);
  send<Deposit>("run/1");
  advance(1s);
  REQUIRE(of_activity.valid());
  CHECK(balance_in(std::move(of_activity)) == 1);
}

}  // namespace overload_test

// Requests that always end: replies in a later turn, unwanted replies, failed activities, and idempotency keys.
#include "access/permissions.hpp"
#include "access/user.hpp"
#include "broker/broker.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/publishing/hidden_failures.hpp"
#include "broker/queues/vhost.hpp"
#include "durable/actor_registry.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/queue/dead_letter.hpp"
#include "mailbox/queue/kept_letter.hpp"
#include "tests/durable/workflows/saga.hpp"

#include <catch2/generators/catch_generators.hpp>
#include <catch2/generators/catch_generators_range.hpp>

namespace replies_test {

using namespace saga;
using note_turn = turn<Announce>;

// An AMQP client whose replies go to the queue "back".
struct client_world : world {
  client_world() {
    node.declare_queue("back");
    node.add(durable<Announce>("note")
                 .on<Remind>([](note_turn& t, Remind::Reader m) {
                   const bool defers = m.getPeriod() != 0;
                   t.state().setExchange(defers ? t.defer() : std::string{t.reply_to()});
                   t.state().setKey(defers ? "deferred" : std::string{t.correlation()});
                   t.remind<Fail>("due", 1h);
                 })
                 .on<Fail>([](note_turn& t, Fail::Reader) {
                   const auto kept = t.state().asReader();
                   if (kept.getKey() == "deferred") {
                     t.reply<Balance>(kept.getExchange(), amount(7));
                   } else {
                     t.send<Balance>(kept.getExchange().cStr(), amount(7), kept.getKey().cStr());
                   }
                   t.forget();
                 }));
  }

  void publish(const std::string& to, const std::string& type, const std::string& body,
               const std::string& key = "", const std::string& correlation = "q") {
    basic_properties properties;
    properties.content_type = "application/json";
    properties.delivery_mode = std::uint8_t{2};
    properties.correlation_id = correlation;
    properties.reply_to = "back";
    properties.type = type;
    if (!key.empty())
      properties.headers = field_table{{std::string{requests::key_header}, field_value::of_string(key)}};
    std::string encoded;
    encode_properties(properties, encoded);
    post(make_envelope("", to, std::as_bytes(std::span{encoded}), true, std::as_bytes(std::span{body})));
  }
  void post(const envelope_ptr& message) {
    publish_batch batch;
    batch.messages.push_back({message});
    node.broker().context().actors->find(message->routing_key())->post(std::move(batch));
    node.advance(200ms);
  }
  // Returns "CORRELATION TYPE BODY", or an empty text.
  std::string next(const char* queue = "back") {
    last = node.take(queue);
    if (!last) return {};
    return std::string{correlation_id_of(last->properties()).value_or("")} + ' ' +
           std::string{text_property(last->properties(), property::type).value_or("")} + ' ' +
           std::string{reinterpret_cast<const char*>(last->body().data()), last->body().size()};
  }
  void delete_queue_named(const char* name) {
    const auto vhost = node.broker().context().actors_vhost.lock();
    port_of(**vhost->snapshot()->find_queue(name)).post(delete_queue{});
  }
  std::size_t stored(const char* name) {
    return node.broker().context().store.read_entries({actor_registry::path_of(name), "", "", 100})->size();
  }

  envelope_ptr last;
};

constexpr auto seven = R"(q Balance {"amount":"7","transfers":"0"})";

TEST_CASE_METHOD(client_world, "a reply in a later turn has the format of the request", "[replies]") {
  const auto* const body = GENERATE("{}", R"({"period":1})");
  const auto* const key = GENERATE("", "k");
  publish("note/1", "Remind", body, key);
  CHECK(next().empty());
  node.crash_and_restart(2h);
  node.advance(1s);
  CHECK(next() == seven);
  CHECK(next().empty());
}

TEST_CASE_METHOD(client_world, "the reply to a caller that has gone is kept", "[replies]") {
  publish("note/1", "Remind", GENERATE("{}", R"({"period":1})"));
  delete_queue_named("back");
  node.advance(2h);
  CHECK(!node.has_state("note/1"));
  CHECK(next("amq.kept") == seven);
}

TEST_CASE_METHOD(client_world, "an error for a caller that has gone is not kept", "[replies]") {
  delete_queue_named("back");
  node.advance(200ms);
  publish("note/1", "Remind", "{");
  CHECK(!next("note.dead").empty());
  CHECK(node.broker().context().actors_vhost.lock()->snapshot()->find_queue("amq.kept") == nullptr);
}

TEST_CASE_METHOD(world, "a reply that the sender's kind does not handle is dropped", "[replies]") {
  node.add(durable<Account>("order").on<Ask>(
      [](turn<Account>& t, Ask::Reader) { t.send<Deposit>("seat/1", amount(1)); }));
  node.send<Ask>("order/1");
  node.advance(24h);
  CHECK(balance() == 1);
  CHECK(node.broker().problems().empty());
  CHECK(node.broker().context().actors->find_awake("order/1") == nullptr);
}

TEST_CASE_METHOD(world, "the starter of an activity hears that it was given up", "[replies]") {
  const auto [charged, attempts, reason] = GENERATE(
      table<std::int64_t, unsigned, std::string>({{-1, 3, "the bank is down"}, {500, 1, "card declined"}}));
  node.add(durable<Announce>("payer")
               .on<Deposit>([](note_turn& t, Deposit::Reader m) {
                 t.start<Deposit>("card", amount(m.getAmount()), "mine");
               })
               .on_error([](note_turn& t, const std::string& why) {
                 t.state().setKey(std::string{t.correlation()} + ": " + why);
               }));
  node.send<Deposit>("payer/1", amount(charged));
  node.advance(1min);
  CHECK(std::string{node.state<Announce>("payer/1")->getKey()} == "mine: " + reason);
  CHECK(charges == attempts);
  CHECK(node.take("card.dead") != nullptr);
}

TEST_CASE_METHOD(client_world, "a caller that waits gets the reason of a rejection", "[replies]") {
  CHECK_THROWS_WITH((node.ask<Fail, Balance>("seat/1")), ContainsSubstring("no such seat"));
  CHECK(node.take("seat.dead") != nullptr);
  publish("seat/1", "Fail", "{}");
  CHECK(next() == R"(q posthorn.error "no such seat")");
  CHECK(node.take("seat.dead") != nullptr);
}

TEST_CASE_METHOD(world, "a rejected ask ends with `on_error`, or else at its deadline", "[replies]") {
  const bool handles_errors = GENERATE(false, true);
  const auto note = [](note_turn& t, const std::string& text) {
    t.state().setKey(t.state().getKey().cStr() + text + ';');
  };
  auto asker = durable<Announce>("asker")
                   .on<Ask>([](note_turn& t, Ask::Reader) {
                     t.send<Fail>("seat/1");
                     t.ask<Fail, Remind>("seat/1", 1h);
                   })
                   .on<Remind>([note](note_turn& t, Remind::Reader) { note(t, "late"); });
  node.add(handles_errors ? asker.on_error(note) : std::move(asker));
  node.send<Ask>("asker/1");
  const auto notes = [this] { return std::string{node.state<Announce>("asker/1")->getKey()}; };
  node.advance(1min);
  CHECK(notes() == (handles_errors ? "no such seat;" : ""));
  node.advance(2h);
  CHECK(notes() == (handles_errors ? "no such seat;" : "late;"));
  CHECK(node.take("seat.dead") != nullptr);
  CHECK(node.take("seat.dead") != nullptr);
}

TEST_CASE_METHOD(world, "a reminder for a date beyond the system clock's range fails its turn", "[replies]") {
  node.add(durable<Announce>("far").on<Ask>([](note_turn& t, Ask::Reader) {
    try {
      t.remind_at<Ask>("never", std::chrono::sys_days{std::chrono::year{9999} / 12 / 31});
    } catch (const turn_error& e) {
      t.state().setKey(e.what());
    }
  }));
  node.send<Ask>("far/1");
  node.advance(1s);
  CHECK_THAT(node.state<Announce>("far/1")->getKey().cStr(), ContainsSubstring("the reminder 'never'"));
}

TEST_CASE_METHOD(client_world, "a repeated key gets the first reply for a week, and has no effect",
                 "[replies]") {
  publish("seat/1", "posthorn.poll", "{}", "k");
  CHECK(next() == "q posthorn.unknown {}");
  for (int n = 0; n < 3; ++n) {
    publish("seat/1", "Deposit", R"({"amount":7})", "k");
    CHECK(next() == seven);
    node.crash_and_restart(55h);
  }
  publish("seat/1", "Deposit", R"({"amount":8})", "k");
  CHECK(next() == "q posthorn.conflict {}");
  CHECK(balance() == 7);
  node.advance(4h);
  CHECK(stored("seat/1") == 0);
  publish("seat/1", "Deposit", R"({"amount":7})", "k");
  CHECK(balance() == 14);
}

TEST_CASE_METHOD(client_world, "a kind says how long its keys last", "[replies]") {
  const std::chrono::hours retention{GENERATE(2, 40 * 24)};
  int turns = 0;
  node.add(durable<Account>("hook").key_retention(retention).on<Ask>(
      [&turns](turn<Account>&, Ask::Reader) { ++turns; }));
  publish("hook/1", "Ask", "{}", "k");
  node.crash_and_restart(retention - 1h);
  publish("hook/1", "Ask", "{}", "k");
  CHECK(turns == 1);
  node.advance(2h);
  publish("hook/1", "Ask", "{}", "k");
  CHECK(turns == 2);
}

TEST_CASE_METHOD(client_world, "a conflict is dead-lettered if its caller may have stopped waiting",
                 "[replies]") {
  publish("seat/1", "Deposit", R"({"amount":7})", "k");
  CHECK(next() == seven);
  publish("seat/1", "Deposit", R"({"amount":8})", "k");
  CHECK(next() == "q posthorn.conflict {}");
  publish("seat/1", "Deposit", R"({"amount":9})", "k", "unawaited.1");
  node.advance(1s);
  CHECK(next() == "unawaited.1 posthorn.conflict {}");
  CHECK(next("seat.dead") == R"(unawaited.1 Deposit {"amount":9})");
  CHECK(next("seat.dead").empty());
  CHECK(balance() == 7);
}

TEST_CASE_METHOD(client_world, "a dead letter keeps its turn's key, unless it is edited or redirected",
                 "[replies][keys]") {
  std::vector<std::string> keys;
  node.add(durable<Account>("payer").on<Deposit>([&keys](turn<Account>& t, Deposit::Reader) {
    keys.push_back(t.idempotency_key());
    t.reject("no");
  }));
  // Returns the next dead letter, once the actor has rejected this message.
  const auto letter_of = [this](const envelope_ptr& message) {
    if (message) post(message);
    node.advance(1s);
    auto letter = node.take("payer.dead");
    REQUIRE(letter != nullptr);
    return letter;
  };
  publish("payer/1", "Deposit", R"({"amount":7})");
  auto letter = letter_of({});
  for (int n = 0; n < 2; ++n) letter = letter_of(make_returned_letter(*letter, "payer/1"));
  constexpr std::string_view edited = R"({"amount":8})";
  (void)letter_of(
      copy_envelope(*make_returned_letter(*letter, "payer/1"), {.body = std::as_bytes(std::span{edited})}));
  (void)letter_of(make_returned_letter(*letter, "payer/2"));
  REQUIRE(keys.size() == 5);
  CHECK(keys[1] == keys[0]);
  CHECK(keys[2] == keys[0]);
  CHECK(keys[3] != keys[0]);
  CHECK(keys[4] != keys[0]);
}

TEST_CASE_METHOD(client_world, "a client cannot choose the key of a turn", "[replies][keys]") {
  std::vector<std::string> keys;
  node.add(durable<Account>("payer").on<Deposit>([&keys](turn<Account>& t, Deposit::Reader) {
    keys.push_back(t.idempotency_key());
    t.reject("no");
  }));
  publish("payer/1", "Deposit", R"({"amount":7})");
  node.advance(1s);
  const auto letter = node.take("payer.dead");
  REQUIRE(letter != nullptr);
  auto copy = make_envelope("", "payer/1", letter->properties(), true, letter->body());
  SECTION("by publishing the headers of a dead letter") {}
  SECTION("by having its own queue dead-letter them") {
    death event;
    event.queue = "own";
    copy = make_dead_letter(*copy, event).value();
  }
  SECTION("by having them kept for the actor") {
    copy = make_kept_letter(*copy, {keep_reason::refused, "payer/1"}, std::chrono::seconds{0});
  }
  post(copy);
  node.advance(1s);
  // The copy keeps the key that the actor has given it.
  const auto second = node.take("payer.dead");
  REQUIRE(second != nullptr);
  post(make_returned_letter(*second, "payer/1"));
  REQUIRE(keys.size() == 3);
  CHECK(keys[1] != keys[0]);
  CHECK(keys[2] == keys[1]);
}

TEST_CASE_METHOD(client_world, "the dead letter of a call for workers keeps its key", "[replies][keys]") {
  node.add(activity<Deposit, Balance>("pay").by_workers().timeout(1min).retry({.attempts_max = 1}));
  publish("pay/1", "Deposit", R"({"amount":7})");
  node.advance(1s);
  const auto first = node.take("pay");
  REQUIRE(first != nullptr);
  node.advance(10min);
  const auto letter = node.take("pay.dead");
  REQUIRE(letter != nullptr);
  CHECK(last_queue_of(*letter).value_or("") == "pay/1");
  post(make_returned_letter(*letter, "pay/1"));
  node.advance(1s);
  const auto second = node.take("pay");
  REQUIRE(second != nullptr);
  CHECK(message_id_of(second->properties()) == message_id_of(first->properties()));
}

TEST_CASE_METHOD(client_world, "a late reply is a dead letter for a day, and no problem", "[replies]") {
  const bool has_expired = GENERATE(false, true);
  int answers = 0, timeouts = 0;
  node.add(durable<Announce>("asker")
               .on<Ask>([](note_turn& t, Ask::Reader) { t.ask<Remind, Fail>("note/1", 1min); })
               .on<Balance>([&answers](note_turn&, Balance::Reader) { ++answers; })
               .on<Fail>([&timeouts](note_turn&, Fail::Reader) { ++timeouts; }));
  node.send<Ask>("asker/1");
  node.advance(has_expired ? 26h : 24h);
  CHECK(answers == 0);
  CHECK(timeouts == 1);
  CHECK(node.broker().problems().empty());
  const auto letter = node.take("asker.dead");
  CHECK((letter && is_late_reply_to(*letter, "asker/1")) == !has_expired);
}

TEST_CASE_METHOD(client_world, "a request with a key ends even without a reply, or as a dead letter",
                 "[replies]") {
  for (int n = 0; n < 2; ++n) {
    publish("seat/1", "Announce", "{}", "silent");
    CHECK(next() == "q posthorn.done {}");
    publish("seat/1", "Fail", "{}", "rejected");
    CHECK(next() == R"(q posthorn.error "no such seat")");
  }
  CHECK(!next("seat.dead").empty());
  CHECK(next("seat.dead").empty());
  publish("seat/1", "Announce", "{}", std::string(201, 'k'));
  CHECK_THAT(next(), ContainsSubstring("may have 200 bytes"));
}

TEST_CASE_METHOD(client_world, "repetitions wait for a deferred reply, which outlives its actor",
                 "[replies]") {
  publish("note/1", "Remind", R"({"period":1})", "k", "first");
  publish("note/1", "Remind", R"({"period":1})", "k");
  publish("note/1", "posthorn.poll", "{}", "k");
  CHECK(next() == "q posthorn.pending {}");
  node.advance(2h);
  CHECK(next().starts_with("first Balance"));
  CHECK(next() == seven);
  CHECK(!node.has_state("note/1"));
  node.advance(20h);
  publish("note/1", "Remind", R"({"period":1})", "k");
  CHECK(next() == seven);
  node.advance(8 * 24h);
  CHECK(!node.broker().context().store.read_state("/actors/note/1").value().has_value());
}

TEST_CASE_METHOD(client_world, "workers get JSON, and the caller gets one result or one failure",
                 "[replies]") {
  node.add(activity<Deposit, Balance>("pay").by_workers().timeout(1min).retry(
      {.attempts_max = 3, .first_delay = 1s}));
  add([](workflow& w, Deposit::Reader in) -> flow<Balance> {
    co_return co_await w.call<Deposit, Balance>("pay", amount(in.getAmount()))
        .undo_by<Transfer>("seat/1", amount(1));
  });
  const auto answer = [this](const envelope_ptr& request, const std::string& type, const std::string& body) {
    publish(std::string{*reply_to_of(request->properties())}, type, body, "",
            std::string{*correlation_id_of(request->properties())});
  };
  start(7);
  CHECK(next("pay").ends_with(R"( Deposit {"amount":"7"})"));
  const auto first = last;
  SECTION("a late and a repeated reply") {
    node.crash_and_restart(62s);
    node.advance(2s);
    REQUIRE(!next("pay").empty());
    CHECK(message_id_of(last->properties()) == message_id_of(first->properties()));
    answer(first, "", R"({"amount":8})");
    answer(last, "Balance", R"({"amount":9})");
    CHECK(result() == 8);
  }
  SECTION("a worker gives up, also after the dead-letter queue was deleted") {
    if (GENERATE(false, true)) {
      delete_queue_named("pay.dead");
      node.advance(200ms);
    }
    answer(first, "posthorn.error", R"("card declined")");
    CHECK(field("failure") == "card declined");
    CHECK(!next("pay.dead").empty());
    CHECK(digits() == 0);
  }
  SECTION("garbage, and then nobody") {
    answer(first, "", "{");
    node.advance(10min);
    CHECK(field("state") == "failed");
    CHECK(next("pay").empty());
    CHECK(next("pay.dead").ends_with(R"(Deposit {"amount":"7"})"));
    CHECK(digits() == 1);
  }
  CHECK(stored("pay/1") == 0);
}

struct failing_world : client_world {
  // Returns the body of the last reply, as a user with this read permission gets it.
  std::string shown_to_reader_of(const std::string& pattern) {
    vhost_permissions may{"app", "/"};
    REQUIRE(may.set(resource_permissions{"", ".*", pattern}).has_value());
    const user app{};
    const auto shown = show_failure(node.broker().context(), last, &app, may);
    CHECK(shown->native().empty());
    return {reinterpret_cast<const char*>(shown->body().data()), shown->body().size()};
  }
};

constexpr auto hidden = R"(q posthorn.error "the call has failed")";

TEST_CASE_METHOD(failing_world, "only a reader gets the text of a handler's exception", "[replies]") {
  auto kind = durable<Account>("broken");
  kind.on<Ask>([](turn<Account>&, Ask::Reader) { throw std::runtime_error{"wrong password"}; });
  kind.on<Fail>([](turn<Account>&, Fail::Reader) {
    throw retryable_failure{"later (cause: wrong password)", error_info{"busy"}};
  });
  kind.delivery_limit(0);
  node.add(kind);
  for (int n = 0; n < 2; ++n) {
    publish("broken/1", "Ask", "{}", "k");
    node.advance(1s);
    REQUIRE(next() == hidden);
    CHECK(shown_to_reader_of("^other/").starts_with(R"x("the call has failed (error id )x"));
    CHECK(shown_to_reader_of("^broken/") == R"("wrong password")");
    CHECK(shown_to_reader_of("^broken.dead$") == R"("wrong password")");
    node.crash_and_restart();
  }
  publish("broken/1", "Fail", "{}", "coded");
  node.advance(1s);
  REQUIRE(!next().empty());
  CHECK(shown_to_reader_of("") == R"("error-code=busy | later")");
  CHECK_THAT(shown_to_reader_of(".*"), ContainsSubstring("wrong password"));
}

TEST_CASE_METHOD(failing_world, "a run hides the exception of a step or a child, but no rejection",
                 "[replies]") {
  node.add(workflow_kind<Deposit, Balance>("child", [](workflow& w, Deposit::Reader in) -> flow<Balance> {
    co_return co_await w.call<Deposit, Balance>("card", amount(in.getAmount()));
  }));
  const bool has_child = GENERATE(false, true);
  add([has_child](workflow& w, Deposit::Reader in) -> flow<Balance> {
    const auto given = in.getAmount();
    if (given == 0) {
      if (!co_await w.call<Deposit, Balance>("card", amount(-1))) co_return w.fail("try another card");
    }
    if (has_child)
      co_return co_await w.child<Deposit, Balance>("child/" + std::to_string(given), amount(given));
    co_return co_await w.call<Deposit, Balance>("card", amount(given));
  });
  const auto failure = [this](const std::string& given) {
    publish("run/" + given, "Deposit", R"({"amount":)" + given + '}', "k");
    node.advance(1min);
    return next();
  };
  REQUIRE(failure("-1") == hidden);
  CHECK_THAT(shown_to_reader_of("^run/"), ContainsSubstring("the bank is down"));
  CHECK_THAT(failure("500"), ContainsSubstring("card declined"));
  CHECK_THAT(failure("0"), ContainsSubstring("try another card"));
}

// `Ask` forgets the actor.
struct forgetting_world : client_world {
  forgetting_world() {
    node.add(durable<Account>("safe")
                 .on<Deposit>([](turn<Account>& t, Deposit::Reader m) {
                   t.state().setBalance(t.state().getBalance() + m.getAmount());
                   t.reply<Balance>(amount(m.getAmount()));
                 })
                 .on<Announce>([](turn<Account>&, Announce::Reader) {})
                 .on<Fail>([](turn<Account>& t, Fail::Reader) { t.reject("no"); })
                 .on<Ask>([](turn<Account>& t, Ask::Reader) { t.forget(); }));
  }
  // Takes the dead letters, and returns their correlation ids.
  std::string letters() {
    std::string out;
    while (const auto one = node.take("safe.dead")) out += correlation_id_of(one->properties()).value_or("");
    return out;
  }
};

TEST_CASE_METHOD(forgetting_world, "forgetting erases the content of replies, but not their keys",
                 "[replies][forget]") {
  publish("safe/1", "Deposit", R"({"amount":7})", "k");
  publish("safe/1", "Announce", "{}", "silent");
  publish("safe/1", "Ask", "{}");
  node.crash_and_restart(20h);
  while (!next().empty()) continue;
  publish("safe/1", "Deposit", R"({"amount":7})", "k");
  CHECK_THAT(next(), ContainsSubstring("the actor was forgotten"));
  publish("safe/1", "Announce", "{}", "silent");
  CHECK(next() == "q posthorn.done {}");
  CHECK(!node.has_state("safe/1"));
  node.advance(8 * 24h);
  CHECK(stored("safe/1") == 0);
  CHECK(!node.broker().context().store.read_state("/actors/safe/1").value().has_value());
}

TEST_CASE_METHOD(forgetting_world,
                 "forgetting erases only the earlier dead letters of its actor, whatever crashes",
                 "[replies][forget]") {
  const auto point = GENERATE(from_range(fault_points));
  const auto on = GENERATE(1U, 2U, 3U);
  INFO(point << " " << on);
  publish("safe/1", "Deposit", R"({"amount":7})");
  publish("safe/1", "Fail", "{}", "", "old");
  publish("safe/2", "Fail", "{}", "", "other");
  node.advance(1s);
  node.fail_at(point, on);
  (void)node.send<Ask>("safe/1");
  node.run();
  node.crash_and_restart();
  node.run();
  const bool is_forgotten = !node.has_state("safe/1");
  publish("safe/1", "Fail", "{}", "", "new");
  node.advance(1min);
  CHECK(letters() == (is_forgotten ? "othernew" : "oldothernew"));
  CHECK(stored("safe/1") == 0);
}

TEST_CASE_METHOD(world, "named kinds take setters, and errors name types", "[replies]") {
  auto kind = durable<Account>("named");
  kind.on<Ask>([](turn<Account>& t, Ask::Reader) { t.send<Remind>("seat/1"); });
  kind.delivery_limit(0);
  const auto copy = kind.idle_after(1s);
  node.add(kind);
  CHECK(copy.kind() == kind.kind());
  node.send<Ask>("named/1");
  node.advance(1s);
  const auto dead = node.take("named.dead");
  REQUIRE(dead);
  CHECK_THAT(to_string(*decode_table(headers_of(dead->properties()))),
             ContainsSubstring("does not handle messages of type 'Remind'"));
  CHECK_THROWS_WITH(node.add(activity<Ask, Ask>("idle")), ContainsSubstring("has no callback"));
}

}  // namespace replies_test

#include "tests/ledger_node/bookings.hpp"

#include "posthorn/workflow_kind.hpp"
#include "tests/ledger_node/ledger.capnp.h"

#include <thread>

namespace {

using namespace std::chrono_literals;
using ledger::Add, ledger::Caller, ledger::Effect, ledger::Later, ledger::Show, ledger::Total;

// The card declines every third number.
posthorn::flow<Add> book(posthorn::workflow& w, Add::Reader wish, std::uint32_t release) {
  const auto seat = "seat/" + w.id();
  const auto effect = [&](const char* what) {
    return [what, wish](Effect::Builder out) { out.setRun(wish.getNumber()), out.setWhat(what); };
  };
  if (!co_await w.ask<Effect, Total>(seat, 24h, effect("hold"))) co_return w.fail("no seat");
  w.on_failure<Effect>(seat, effect("release"));
  if (release >= 2 && w.version("mail", 1) == 1) w.send<Effect>(seat, effect("mail"));
  co_await w.sleep(std::chrono::milliseconds{wish.getNumber() % 50 * 40});
  const auto paid =
      co_await w.call<Add, Add>("card", [&](auto charge) { charge.setNumber(wish.getNumber()); });
  if (paid) w.send<Effect>(seat, effect("ticket"));
  co_return paid;
}

// Each turn writes a line into the queue "turns".
auto seats() {
  return posthorn::durable<Total>("seat").idle_after(100ms).on<Effect>([](auto& turn, Effect::Reader effect) {
    turn.template publish_json<Effect>(
        "", "turns", [&](auto line) { line.setRun(effect.getRun()), line.setWhat(effect.getWhat()); });
    turn.reply(turn.state());
  });
}

// `Later` is answered after its milliseconds: by `turn.defer` if its number is 1, and else by `turn.send`. `Add` starts a
// call that never ends by itself, and ignores its stop token if the number is 1.
auto waiters() {
  using turn = posthorn::turn<Caller>;
  return posthorn::durable<Caller>("waiter")
      .on<Later>([](turn& t, Later::Reader later) {
        t.state().setHandle(later.getNumber() == 1 ? t.defer() : "");
        t.state().setTo(std::string{later.getNumber() == 1 ? "" : t.reply_to()});
        t.state().setCorrelation(std::string{t.correlation()});
        t.remind<Total>("due", std::chrono::milliseconds{later.getMilliseconds()});
      })
      .on<Total>([](turn& t, Total::Reader) {
        const auto seven = [](auto total) { total.setCount(7); };
        t.state().setCount(t.state().getCount() + 1);
        t.reply<Total>(t.state().getHandle(), seven);
        if (t.state().getTo().size() != 0)
          t.send<Total>(t.state().getTo().cStr(), seven, t.state().getCorrelation().cStr());
      })
      .on<Add>([](turn& t, Add::Reader add) {
        t.start<Add>("slow", [&](auto call) { call.setNumber(add.getNumber()); });
      })
      .query<Show, Total>([](auto waiter, auto, auto out) { out.setCount(waiter.state().getCount()); });
}

void charge(posthorn::activity_call&, Add::Reader wish, Add::Builder out) {
  if (wish.getNumber() % 3 == 0) throw posthorn::permanent_failure{"declined"};
  out.setNumber(wish.getNumber());
}

void hang(posthorn::activity_call& call, Add::Reader wish, Show::Builder) {
  std::puts("the slow call has begun");
  std::fflush(stdout);
  while (wish.getNumber() == 1 || !call.stop_token().stop_requested()) std::this_thread::sleep_for(10ms);
}

}  // namespace

posthorn::service booking_service(std::uint32_t shards, std::uint32_t release) {
  const auto code = [release](posthorn::workflow& w, Add::Reader wish) { return book(w, wish, release); };
  return posthorn::service("bookings")
      .shards(shards)
      .release(release)
      .with(posthorn::workflow_kind<Add, Add>("booking", code).idle_after(500ms), seats(), waiters(),
            posthorn::activity<Add, Add>("card", charge), posthorn::activity<Add, Show>("slow", hang));
}

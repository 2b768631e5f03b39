// The service of `cpp_worker trips`. A run has the step that its input names, and then adds up signals until an update.
#pragma once

#include "posthorn/activity.hpp"
#include "posthorn/serve.hpp"
#include "posthorn/workflow_kind.hpp"
#include "tests/cpp_worker/tally.capnp.h"

namespace trips {

using tally::Add, tally::Hold, tally::Look, tally::Pass, tally::Tally;

inline posthorn::flow<> first_step(posthorn::workflow& w, std::string how, std::string to) {
  if (how == "send") w.send<Add>(to);
  if (how == "publish") w.publish<Add>(to, "key");
  if (how == "on_failure") w.on_failure<Add>(to);
  if (how == "ask") co_await w.ask<Add, Tally>(to, std::chrono::hours{1});
  if (how == "call") co_await w.call<Add, Tally>(to);
  if (how == "child") co_await w.child<Add, Tally>(to);
  if (how == "forget") (void)w.child<Add, Tally>(to);
}

inline posthorn::flow<Tally> trip(posthorn::workflow& w, Pass::Reader pass) {
  const auto first = first_step(w, pass.getHow(), pass.getTo());
  co_await first;
  std::uint32_t sum = 0;
  const auto fill = [&sum](Tally::Builder out) { out.setSum(sum); };
  const auto last = w.update<Hold, Tally>();
  for (;;) {
    const auto next = w.signal<Add>();
    const auto index = co_await w.any(last, next);
    if (index == 0) break;
    sum += next.result()->getNumber();
    w.report<Tally>(fill);
  }
  last.result().reply(fill);
  co_return fill;
}

// The first history takes a signal `Add` that it never reads, and continues after `Hold`. The second returns the next number.
inline posthorn::flow<Tally> relay(posthorn::workflow& w, Pass::Reader pass) {
  const auto next = w.signal<Add>();
  if (!pass.hasHow()) {
    const auto added = co_await next;
    co_return [number = added->getNumber()](Tally::Builder out) { out.setSum(number); };
  }
  co_await w.race(next, w.sleep(std::chrono::milliseconds{0}));
  w.report<Tally>([](Tally::Builder out) { out.setCount(1); });
  co_await w.signal<Hold>();
  co_return w.continue_as_new<Pass>();
}

inline posthorn::service service() {
  return posthorn::service("trips").shards(2).with(
      posthorn::workflow_kind<Pass, Tally>("trip", trip).update<Hold, Tally>().query<Look, Tally>(),
      posthorn::workflow_kind<Pass, Tally>("relay", relay).query<Look, Tally>(),
      posthorn::activity<Add, Tally>(
          "toll", [](posthorn::activity_call&, Add::Reader, Tally::Builder out) { out.setCount(1); }));
}

}  // namespace trips

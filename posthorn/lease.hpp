// Leases: of several programs, or parts of one, one does something at a time. An actor for each lease says who has it, until when,
// and with which fencing number.
//
//   node.add(posthorn::leases());
//   auto held = node.ask<posthorn::lease::Acquire, posthorn::lease::Held>("lease/backup", 5s, [](auto wanted) {
//     wanted.setHolder("host-1");
//     wanted.setMilliseconds(30'000);
//   });
//   if (held && (*held)->get().getYours()) { … write with (*held)->get().getFence() … }
//
// Whoever has the lease renews it by asking again. It ends by itself, also if its holder is gone; the time counts from the answer's
// turn, whatever becomes of the wall clock. Nothing can stop a holder who sleeps past the end: so what he writes to takes the highest
// fencing number that it has seen, and refuses lower ones.
//
// A turn asks with `turn.ask`, a program in another language in JSON over AMQP (the types are "Acquire", "Release" and "Show").
#pragma once

#include "posthorn/standard.hpp"

#include "broker/lease.capnp.h"
#include "posthorn/durable.hpp"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

namespace posthorn {

namespace detail {

inline void answer_lease(turn<lease::Held>& turn, std::string_view asker) {
  turn.reply<lease::Held>([&](lease::Held::Builder answer) {
    const auto now = turn.state().asReader();
    answer.setHolder(now.getHolder());
    answer.setUntil(now.getUntil());
    answer.setFence(now.getFence());
    answer.setYours(!asker.empty() && std::string_view{now.getHolder().cStr()} == asker);
  });
}

inline void end_lease(turn<lease::Held>& turn) {
  turn.state().setHolder("");
  turn.state().setUntil(0);
  turn.cancel_reminder("expiry");
}

}  // namespace detail

// The kind of these actors: "lease/NAME", or NAME/… with another name for the kind.
[[nodiscard]] inline durable<lease::Held> leases(std::string kind = "lease") {
  using namespace std::chrono;
  return durable<lease::Held>(std::move(kind))
      .on<lease::Acquire>([](turn<lease::Held>& turn, lease::Acquire::Reader wanted) {
        const std::string_view asker{wanted.getHolder().cStr()};
        if (asker.empty()) return turn.reject("a lease needs the name of its holder");
        auto now = turn.state();
        const std::string_view holder{now.getHolder().cStr()};
        if (holder.empty() || holder == asker) {
          if (holder.empty()) now.setFence(now.getFence() + 1);
          // A longer one than a day is a mistake, or no lease.
          const auto time =
              std::min<std::uint64_t>(wanted.getMilliseconds(), duration_cast<milliseconds>(24h).count());
          now.setHolder(wanted.getHolder());
          now.setUntil(turn.now() + static_cast<std::int64_t>(time));
          turn.remind<lease::Expired>("expiry", milliseconds{time},
                                      [&](lease::Expired::Builder m) { m.setUntil(now.getUntil()); });
        }
        detail::answer_lease(turn, asker);
      })
      .on<lease::Release>([](turn<lease::Held>& turn, lease::Release::Reader wanted) {
        const auto now = turn.state().asReader();
        const std::string_view asker{wanted.getHolder().cStr()};
        if (std::string_view{now.getHolder().cStr()} == asker && now.getFence() == wanted.getFence())
          detail::end_lease(turn);
        detail::answer_lease(turn, asker);
      })
      .on<lease::Show>([](turn<lease::Held>& turn, lease::Show::Reader) { detail::answer_lease(turn, {}); })
      .on<lease::Expired>([](turn<lease::Held>& turn, lease::Expired::Reader m) {
        // It may have been renewed meanwhile.
        if (turn.state().getUntil() == m.getUntil()) detail::end_lease(turn);
      });
}

}  // namespace posthorn

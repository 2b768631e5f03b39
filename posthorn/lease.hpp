// Leases: mutual exclusion between programs, or between parts of one. Each lease is an actor that stores its
// holder, its expiry time and a fencing token.
//
//   node.add(posthorn::leases());
//   auto held = node.ask<posthorn::lease::Acquire, posthorn::lease::Held>("lease/backup", 5s, [](auto wanted) {
//     wanted.setHolder("host-1");
//     wanted.setMilliseconds(30'000);
//   });
//   if (held && (*held)->get().getYours()) { … write with (*held)->get().getFence() … }
//
// The holder renews a lease by acquiring it again. A lease expires by itself, even if its holder has died.
// Its duration counts from the turn that replied, regardless of changes to the wall clock. A holder that
// pauses past the expiry cannot be stopped, so the resource that it writes to must remember the highest
// fencing token it has seen, and reject lower ones.
//
// A turn uses `turn.ask`. A program in another language sends JSON over AMQP, with the types "Acquire",
// "Release" and "Show".
#pragma once

#include "posthorn/standard.hpp"

#include "durable/lease.capnp.h"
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

// Returns the actor kind for leases. A lease is addressed as "lease/NAME"; `kind` replaces the prefix
// "lease".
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
          // A lease of more than a day is probably a mistake, so the duration is capped.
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

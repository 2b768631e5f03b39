#include "posthorn/lease.hpp"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <string_view>
#include <utility>

namespace posthorn {

namespace {

void answer_lease(turn<lease::Held>& turn, std::string_view asker) {
  turn.reply<lease::Held>([&](lease::Held::Builder answer) {
    const auto now = turn.state().asReader();
    answer.setHolder(now.getHolder());
    answer.setUntil(now.getUntil());
    answer.setFence(now.getFence());
    answer.setYours(!asker.empty() && std::string_view{now.getHolder().cStr()} == asker);
  });
}

void end_lease(turn<lease::Held>& turn) {
  turn.state().setHolder("");
  turn.state().setUntil(0);
  turn.cancel_reminder("expiry");
}

}  // namespace

durable<lease::Held> leases(std::string kind) {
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
        answer_lease(turn, asker);
      })
      .on<lease::Release>([](turn<lease::Held>& turn, lease::Release::Reader wanted) {
        const auto now = turn.state().asReader();
        const std::string_view asker{wanted.getHolder().cStr()};
        if (std::string_view{now.getHolder().cStr()} == asker && now.getFence() == wanted.getFence())
          end_lease(turn);
        answer_lease(turn, asker);
      })
      .on<lease::Show>([](turn<lease::Held>& turn, lease::Show::Reader) { answer_lease(turn, {}); })
      .on<lease::Expired>([](turn<lease::Held>& turn, lease::Expired::Reader m) {
        // It may have been renewed meanwhile.
        if (turn.state().getUntil() == m.getUntil()) end_lease(turn);
      });
}

}  // namespace posthorn

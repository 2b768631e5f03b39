// A C++ worker whose handlers crash, hang or block on request. It takes its address and login from the environment.
//
// usage: cpp_worker [STUCK_LIMIT_MS [SCHEMA_VERSION] | trips | jobs]
#include "posthorn/serve.hpp"
#include "tests/cpp_worker/jobs.hpp"
#include "tests/cpp_worker/tally.capnp.h"
#include "tests/cpp_worker/trips.hpp"

#include <sys/resource.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <thread>

namespace {

using namespace std::chrono_literals;
using tally_turn = posthorn::turn<tally::Tally>;

// It leaves no core file, and no sanitizer reports it.
void segfault() {
  const rlimit none{};
  ::setrlimit(RLIMIT_CORE, &none);
  (void)std::signal(SIGSEGV, SIG_DFL);
  (void)std::raise(SIGSEGV);
}

void count(tally_turn& turn, std::uint32_t number) {
  turn.state().setCount(turn.state().getCount() + 1);
  turn.state().setSum(turn.state().getSum() + number);
  turn.reply(turn.state());
}

void on_add(tally_turn& turn, tally::Add::Reader add) {
  count(turn, add.getNumber());
  if (add.getCrashes()) segfault();
}

void on_spin(tally_turn&, tally::Spin::Reader) {
  (void)std::fputs("spinning\n", stderr);
  for (;;) std::this_thread::sleep_for(1s);
}

void on_hold(tally_turn& turn, tally::Hold::Reader hold) {
  (void)std::fputs("holding\n", stderr);
  while (::access(hold.getFile().cStr(), F_OK) != 0) std::this_thread::sleep_for(10ms);
  count(turn, 0);
}

void on_pass(tally_turn& turn, tally::Pass::Reader pass) {
  const std::string_view how = pass.getHow().cStr(), to = pass.getTo().cStr();
  if (how == "send") turn.send<tally::Add>(to);
  if (how == "post") turn.raw().post_status(to, "Add", {});
  if (how == "ask") turn.ask<tally::Add, tally::Add>(to, 1h);
  if (how == "start") turn.start<tally::Add>(to);
  if (how == "publish") turn.publish<tally::Add>(to, "key");
  if (how == "reply") turn.reply_error(posthorn::reply_address{std::string{to}}.text(), "no");
  count(turn, 0);
}

void on_keep(tally_turn& turn, tally::Keep::Reader keep) {
  const std::string key{keep.getKey().begin(), keep.getKey().end()};
  auto map = turn.map<tally::Kept>("kept");
  if (!map.get(key)) map.put(key, [&](auto kept) { kept.setText(turn.idempotency_key()); });
  turn.reply<tally::Kept>([&](tally::Kept::Builder out) {
    out.setText(map.get(key)->get().getText());
    const auto all = map.page(SIZE_MAX);
    auto keys = out.initKeys(static_cast<unsigned>(all.size()));
    for (unsigned at = 0; at < keys.size(); ++at)
      keys.set(at, kj::arrayPtr(all[at].key.data(), all[at].key.size()).asBytes());
  });
}

// A message has one attempt, so each failed turn shows as a dead letter.
auto tallies(std::uint32_t version) {
  auto kind = posthorn::durable<tally::Tally>("tally")
                  .on<tally::Add>(on_add)
                  .on<tally::Spin>(on_spin)
                  .on<tally::Hold>(on_hold)
                  .on<tally::Pass>(on_pass)
                  .on<tally::Keep>(on_keep)
                  .on<tally::Kept>([](tally_turn& turn, tally::Kept::Reader echo) { turn.reply(echo); })
                  .query<tally::Look>(
                      [](posthorn::view<tally::Tally> seen, tally::Look::Reader, tally::Tally::Builder out) {
                        out.setCount(seen.state().getCount());
                        out.setSum(seen.state().getSum());
                      })
                  .delivery_limit(0);
  if (version == 0) return kind;
  return kind.schema_version(version).migrate<tally::Tally>(
      0, [](auto old, auto next) { next.setSum(10 * old.getSum()); });
}

}  // namespace

int main(int argc, char** argv) {
  posthorn::worker_settings settings;
  const std::string_view first = argc > 1 ? argv[1] : "";
  const bool has_runs = first == "trips", has_jobs = first == "jobs";
  if (has_jobs) settings.stuck_limit = 500ms;
  if (argc > 1 && !has_runs && !has_jobs)
    settings.stuck_limit = std::chrono::milliseconds{std::stoi(argv[1])};
  const auto version = static_cast<std::uint32_t>(argc > 2 ? std::stoi(argv[2]) : 0);
  const auto service = [&] {
    if (has_jobs) return jobs::service();
    return has_runs ? trips::service() : posthorn::service("tallies").shards(3).with(tallies(version));
  };
  const auto served = posthorn::serve(settings, service());
  if (!served) (void)std::fprintf(stderr, "cpp_worker: %s\n", served.error().text.c_str());
  return served ? 0 : 1;
}

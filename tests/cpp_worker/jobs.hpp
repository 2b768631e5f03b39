// The service of `cpp_worker jobs`. Its activities and its workflow misbehave on request.
#pragma once

#include "posthorn/activity.hpp"
#include "posthorn/serve.hpp"
#include "posthorn/workflow_kind.hpp"
#include "tests/cpp_worker/tally.capnp.h"

#include <unistd.h>

#include <cstdio>
#include <thread>

namespace jobs {

using namespace std::chrono_literals;
using tally::Chain, tally::Look, tally::Pass;

[[noreturn]] inline void hang() {
  (void)std::fputs("hanging\n", stderr);
  for (;;) std::this_thread::sleep_for(1s);
}

// `how` is large, deep, or wait. The last returns when the file `to` exists.
inline void job(posthorn::activity_call& call, Pass::Reader pass, Chain::Builder out) {
  const std::string_view how = pass.getHow().cStr();
  (void)std::fprintf(stderr, "job %s\n", pass.getHow().cStr());
  if (how == "large") out.initData(17U << 20U);
  for (int level = 0; how == "deep" && level < 100'000; ++level) out = out.initNext();
  while (how == "wait" && ::access(pass.getTo().cStr(), F_OK) != 0 && !call.stop_token().stop_requested())
    std::this_thread::sleep_for(10ms);
}

inline posthorn::flow<Look> spin(posthorn::workflow& /*unused*/, Pass::Reader pass) {
  if (pass.getHow() == "hang") hang();
  co_return [](Look::Builder) {};
}

inline posthorn::service service() {
  const auto stall = [](posthorn::activity_call&, Look::Reader, Look::Builder) { hang(); };
  return posthorn::service("jobs").shards(1).with(
      posthorn::activity<Pass, Chain>("job", job),
      posthorn::activity<Look, Look>("stall", stall).at_once(2).timeout(200ms).retry({.attempts_max = 1}),
      posthorn::workflow_kind<Pass, Look>("spin", spin));
}

}  // namespace jobs

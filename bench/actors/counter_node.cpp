// posthornd with a counter and a workflow in process. bench/workers.py and bench/calls.py compare it with workers.
//
// `counter_node serve` is the C++ worker. With COUNTER_IN_WORKER set, the node leaves its kinds to that worker.
#include "broker/broker.hpp"
#include "counter.capnp.h"
#include "durable/actor_registry.hpp"
#include "node/daemon.hpp"
#include "posthorn/serve.hpp"
#include "posthorn/workflow_kind.hpp"

#include <cstdio>
#include <cstdlib>

namespace {

constexpr int ring_size = 1000;

void on_ask(posthorn::turn<counter::Counter>& turn, counter::Ask::Reader) {
  const auto count = turn.state().getCount() + 1;
  turn.state().setCount(count);
  turn.reply<counter::Answer>([count](auto answer) { answer.setCount(count); });
}

void on_tick(posthorn::turn<counter::Counter>& turn, counter::Tick::Reader) {
  turn.state().setCount(turn.state().getCount() + 1);
  turn.send<counter::Tick>("native/" + std::to_string((std::stoi(std::string{turn.id()}) + 1) % ring_size));
}

void count_step(posthorn::activity_call&, counter::Job::Reader before, counter::Job::Builder after) {
  after.setSteps(before.getSteps() + 1);
}

posthorn::flow<counter::Job> three_steps(posthorn::workflow& w, counter::Job::Reader job) {
  auto steps = job.getSteps();
  const auto fill = [&steps](counter::Job::Builder next) { next.setSteps(steps); };
  while (steps < job.getSteps() + 3) {
    auto counted = co_await w.call<counter::Job, counter::Job>("native_step", fill);
    if (!counted) co_return w.fail(counted.reason());
    steps = counted->getSteps();
  }
  co_return fill;
}

posthorn::service counters() {
  return posthorn::service("native").with(
      posthorn::durable<counter::Counter>("native").on<counter::Ask>(on_ask).on<counter::Tick>(on_tick),
      posthorn::workflow_kind<counter::Job, counter::Job>("native_three", three_steps),
      posthorn::activity<counter::Job, counter::Job>("native_step", count_step));
}

posthorn::result<void> add_kind(posthorn::broker& node) {
  if (std::getenv("COUNTER_IN_WORKER") != nullptr) return {};
  return node.context().actors->add(counters().kinds().value());
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 2 || std::string_view{argv[1]} != "serve")
    return posthorn::run_daemon(argc, argv, {}, add_kind);
  const auto served = posthorn::serve({}, counters());
  if (!served) (void)std::fprintf(stderr, "counter_node: %s\n", served.error().text.c_str());
  return served ? 0 : 1;
}

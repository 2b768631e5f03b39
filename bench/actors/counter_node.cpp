// posthornd with a counter in process. bench/workers.py compares it with the same counter in a worker.
#include "broker/broker.hpp"
#include "counter.capnp.h"
#include "durable/actor_registry.hpp"
#include "node/daemon.hpp"
#include "posthorn/slim/durable.hpp"

namespace {

void on_ask(posthorn::turn<counter::Counter>& turn, counter::Ask::Reader) {
  const auto count = turn.state().getCount() + 1;
  turn.state().setCount(count);
  turn.reply<counter::Answer>([count](auto answer) { answer.setCount(count); });
}

posthorn::result<void> add_kind(posthorn::broker& node) {
  return node.context().actors->add(
      {posthorn::durable<counter::Counter>("native").on<counter::Ask>(on_ask).kind()});
}

}  // namespace

int main(int argc, char** argv) { return posthorn::run_daemon(argc, argv, {}, add_kind); }

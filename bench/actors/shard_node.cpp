// posthornd with one sharded kind, for bench/shards.py. Each turn of a `hop` counts, and passes its message on to another
// actor. With SHARD_NODE_IDLE in the environment, the kind is `idle`, whose one shard the benchmark splits.
#include "broker/broker.hpp"
#include "counter.capnp.h"
#include "durable/actor_registry.hpp"
#include "node/daemon.hpp"
#include "posthorn/durable.hpp"

#include <cstdint>
#include <cstdlib>
#include <string>

namespace {

constexpr std::uint32_t shard_count = 15, key_count = 200, actors_per_key = 5;

void on_hop(posthorn::turn<counter::Counter>& turn, counter::Hop::Reader hop) {
  turn.state().setCount(turn.state().getCount() + 1);
  const std::uint32_t seed = hop.getSeed() * 1664525U + 1013904223U;
  const auto key = hop.getCrosses() ? std::to_string((seed >> 16U) % key_count)
                                    : std::string{turn.id().substr(0, turn.id().find('.'))};
  turn.send<counter::Hop>("hop/" + key + '.' + std::to_string((seed >> 8U) % actors_per_key), [&](auto next) {
    next.setSeed(seed);
    next.setCrosses(hop.getCrosses());
  });
}

void on_tick(posthorn::turn<counter::Counter>& turn, counter::Tick::Reader) {
  turn.state().setCount(turn.state().getCount() + 1);
}

void on_ask(posthorn::turn<counter::Counter>& turn, counter::Ask::Reader) {
  on_tick(turn, {});
  turn.reply<counter::Answer>([&](auto answer) { answer.setCount(turn.state().getCount()); });
}

posthorn::result<void> add_kind(posthorn::broker& node) {
  const auto hops = posthorn::durable<counter::Counter>("hop")
                        .shards(shard_count)
                        .shard_by(posthorn::before_first('.'))
                        .on<counter::Hop>(on_hop);
  const auto idle =
      posthorn::durable<counter::Counter>("idle").shards(1).on<counter::Tick>(on_tick).on<counter::Ask>(
          on_ask);
  return node.context().actors->add({std::getenv("SHARD_NODE_IDLE") != nullptr ? idle.kind() : hops.kind()});
}

}  // namespace

int main(int argc, char** argv) { return posthorn::run_daemon(argc, argv, {}, add_kind); }

// In a cluster, the change with a new actor's first turn also creates the actor.
#include "bank.capnp.h"
#include "broker/queues/queue_port.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "cluster/simulator/program_cluster.hpp"
#include "durable/actor_registry.hpp"
#include "posthorn/test_cluster.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include <memory>
#include <optional>

namespace replicated_creation_test {

using namespace std::chrono_literals;

TEST_CASE("a leader creates an actor with its first turn, or without it on a full disk", "[creation]") {
  const bool is_full = GENERATE(false, true);
  constexpr const char* name = "account/a";
  posthorn::cluster::simulated::program_cluster c{{.nodes = 3}};
  const auto parts = posthorn::detail::collect(posthorn::durable<bank::Account>("account").on<bank::Deposit>(
      [](posthorn::turn<bank::Account>&, bank::Deposit::Reader) {}));
  c.add([kinds = parts.kinds](int) { return posthorn::program_parts{kinds}; });
  c.run_for(2s);

  auto* const leader = c.all.leader_of(c.all.at(0).node->context().actors->group_of(name));
  REQUIRE(leader != nullptr);
  leader->set_clock();
  auto& node = leader->node->context();
  const auto port = node.actors->find_led(name);
  REQUIRE((port && port->first_write));
  const auto first_turn = std::make_shared<posthorn::outgoing>();
  first_turn->writes.states.emplace_back(port->first_write->writes.states.front()).now.turn = 1;
  node.disk_low = is_full;
  port->create_actor_with({port, port->id, {}, first_turn});
  CHECK(first_turn->creation != nullptr);

  for (const auto& machine : c.all.machines) {
    std::optional<posthorn::actor_state> stored;
    REQUIRE(c.poll_until(10s, [&] {
      stored = machine.running->node->context().actors->state_of(name).value();
      return stored.has_value();
    }));
    CHECK(stored->mailbox == port->id);
    CHECK(stored->turn == (is_full ? 0U : 1U));
  }
}

}  // namespace replicated_creation_test

#include "gateway/mqtt/hub.hpp"

#include "broker/interfaces/catalog_port.hpp"
#include "broker/queues/vhost.hpp"
#include "durable/actor_registry.hpp"
#include "gateway/mqtt/addresses.hpp"

namespace posthorn::mqtt {
namespace {

// A stamp consists of the millisecond, a counter of 10 bits, and the node's number.
constexpr unsigned stamp_node_bits = 12, stamp_counter_bits = 10;
static_assert(node_number_max == (1U << stamp_node_bits) - 1);

}  // namespace

hub::hub(settings given, gateway::server_context& server, std::span<gateway::io_worker* const> workers)
    : config{std::move(given)},
      owner{server.node},
      node{owner.context()},
      dropped{node.system.metrics().counter_singleton(
          "posthorn", "mqtt-messages-dropped",
          "Messages that an MQTT subscriber did not get because it was too slow, or they were too large.",
          "1", true)},
      takeovers{node.system.metrics().counter_singleton(
          "posthorn", "mqtt-takeovers", "MQTT connections that a newer one with the same client id closed.",
          "1", true)},
      subscription_count{node.system.metrics().gauge_singleton(
          "posthorn", "mqtt-subscriptions", "Subscriptions of the connected MQTT clients.")} {
  for (auto* const worker : workers) threads.emplace_back(*this, server, *worker);
}

result<void> hub::start() {
  if (auto started = kind.start(); !started) return started;
  node.access->listen(this, [this] { on_access_changed(); });
  on_access_changed();
  peers.start();
  return {};
}

void hub::stop() {
  node.access->listen(this, nullptr);
  peers.stop();
  routes.detach_all();
  kind.stop();
  for (auto& one : threads) {
    one.calls.stop();
    one.subscribers.stop();
  }
}

std::uint64_t hub::next_stamp() noexcept {
  observe(static_cast<std::uint64_t>(node.clock.date()) << (stamp_counter_bits + stamp_node_bits));
  return ++last_tick_ << stamp_node_bits | node.number.value;
}

void hub::observe(std::uint64_t stamp) noexcept {
  const auto tick = stamp >> stamp_node_bits;
  for (auto last = last_tick_.load(); last < tick && !last_tick_.compare_exchange_weak(last, tick);) {
  }
}

// An import makes many changes in a row, which share one pass.
void hub::on_access_changed() {
  if (is_access_stale_.exchange(true)) return;
  threads.front().mailbox->post([this] {
    is_access_stale_ = false;
    routes.attach_all();
    if (!kind.exists()) return;
    kind.add_soon();
    clear_deleted_vhosts();
  });
}

// Frees the space of retained messages at once. The actor decides whether they are obsolete (vhost_fence.hpp).
void hub::clear_deleted_vhosts() {
  std::map<std::string, std::weak_ptr<vhost_port>> now;
  const auto access = owner.access();
  for (const auto& one : owner.vhosts()) {
    if (const auto entry = access->find_vhost(one->name()); entry && !entry->closing) now[one->name()] = one;
  }
  for (const auto& [name, port] : std::exchange(vhosts_, now)) {
    if (const auto same = now.find(name); same != now.end() && same->second.lock() == port.lock()) continue;
    const auto actor = actor_name(actor_role::retained, name);
    if (node.actors->home_of_actor(actor).value_or(node.number) != node.number) continue;
    // Only the operation names the virtual host, so that the request does not depend on the deleted key.
    threads.front().calls.call(
        actor, {.number = next_stamp(), .operations = {{.what = operation::verb::clear, .text = name}}},
        weak_from_this(), [](state_response&) {});
  }
}

}  // namespace posthorn::mqtt

// Subscriptions to topic exchanges that are not bindings, such as MQTT's. They change too often to be part of
// the topology, so routing asks their owner.
//
// Threads   any.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

struct binding_definition;
struct queue_definition;
using queue_ptr = std::shared_ptr<const queue_definition>;

class live_subscriptions {
public:
  live_subscriptions() = default;
  virtual ~live_subscriptions() = default;
  live_subscriptions(const live_subscriptions&) = delete;
  live_subscriptions& operator=(const live_subscriptions&) = delete;

  // Returns a pseudo queue that passes messages to the subscribers, or null if no subscription matches.
  // The queue is not durable, its port has no origin, and its id differs from those of all real queues.
  [[nodiscard]] virtual queue_ptr route(std::string_view exchange, std::string_view key) const = 0;
  // Returns the binding keys that would bring the subscribers of all nodes their messages.
  [[nodiscard]] virtual std::vector<std::string> binding_keys(std::string_view /*exchange*/) const {
    return {};
  }
};

// The subscriptions of kinds of durable actors. The key of a message names its actor.
class actor_subscriptions {
public:
  actor_subscriptions() = default;
  virtual ~actor_subscriptions() = default;
  actor_subscriptions(const actor_subscriptions&) = delete;
  actor_subscriptions& operator=(const actor_subscriptions&) = delete;

  // Appends a pseudo queue with `is_subscription` for each match. A trial reports no invalid ids.
  virtual void route(std::string_view exchange, std::string_view key, bool is_trial,
                     std::vector<queue_ptr>& out) const = 0;
  virtual void add_binding_keys(std::string_view exchange, std::vector<std::string>& out) const = 0;
  // Returns the subscriptions to Kafka topics.
  [[nodiscard]] virtual const std::vector<std::shared_ptr<const binding_definition>>& feeds() const = 0;
};

// All copies of a virtual host's topology share one slot.
class live_slot {
public:
  // Null empties the slot.
  void set(std::shared_ptr<const live_subscriptions> subscriptions) {
    subscriptions_.store(std::move(subscriptions));
    was_set_.store(true);
    changed();
  }
  // Invalidates cached routes. Call it after each change that affects the result of `route`.
  void changed() noexcept { change_count_.fetch_add(1, std::memory_order_release); }
  [[nodiscard]] std::uint64_t change_count() const noexcept {
    return change_count_.load(std::memory_order_acquire);
  }

  [[nodiscard]] queue_ptr route(std::string_view exchange, std::string_view key) const {
    if (!was_set_.load(std::memory_order_relaxed)) return nullptr;
    const auto subscriptions = subscriptions_.load();
    return subscriptions ? subscriptions->route(exchange, key) : nullptr;
  }
  [[nodiscard]] std::vector<std::string> binding_keys(std::string_view exchange) const {
    const auto subscriptions = subscriptions_.load();
    auto keys = subscriptions ? subscriptions->binding_keys(exchange) : std::vector<std::string>{};
    if (const auto kinds = actors()) kinds->add_binding_keys(exchange, keys);
    return keys;
  }

  // These are null if no kind has a subscription. Only one thread may set them.
  void set_actors(const std::shared_ptr<const actor_subscriptions>& subscriptions) {
    actors_.store(subscriptions);
    has_actors_.store(subscriptions != nullptr);
    actors_version_.fetch_add(1);
    changed();
  }
  [[nodiscard]] std::shared_ptr<const actor_subscriptions> actors() const { return actors_.load(); }
  [[nodiscard]] bool has_actors() const noexcept { return has_actors_.load(std::memory_order_acquire); }
  [[nodiscard]] std::uint64_t actors_version() const noexcept { return actors_version_.load(); }

private:
  std::atomic<bool> was_set_{false}, has_actors_{false};
  std::atomic<std::uint64_t> change_count_{0}, actors_version_{0};
  std::atomic<std::shared_ptr<const live_subscriptions>> subscriptions_;
  std::atomic<std::shared_ptr<const actor_subscriptions>> actors_;
};

}  // namespace posthorn

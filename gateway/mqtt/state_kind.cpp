#include "gateway/mqtt/state_kind.hpp"

#include "broker/interfaces/internal_actors.hpp"
#include "durable/actor_registry.hpp"
#include "gateway/mqtt/hub.hpp"
#include "gateway/mqtt/state_turn.hpp"

namespace posthorn::mqtt {

// The kind stays when its server stops, and serves the next one that the program starts.
struct state_kind::hub_slot {
  std::shared_mutex mutex;
  hub* current = nullptr;
};

struct state_kind::handler {
  void operator()(raw_turn& turn, std::span<const std::byte>, body_format) const {
    const std::shared_lock guard{slot->mutex};
    run_state_turn({turn, *owner, config, slot->current != nullptr ? &slot->current->peers : nullptr});
  }

  std::shared_ptr<hub_slot> slot;
  broker* owner;
  settings config;
};

state_kind::state_kind(hub& shared) : hub_{shared}, kind_{shared.owner, mqtt_kind} {}

result<void> state_kind::start() {
  if (const auto earlier = hub_.node.actors->find_kind(mqtt_kind)) {
    const auto* const own = earlier->handlers.begin()->second.target<handler>();
    if (own == nullptr)
      return refused("the kind '" + earlier->name + "' is reserved for MQTT: choose another name");
    slot_ = own->slot;
  } else {
    slot_ = std::make_shared<hub_slot>();
  }
  std::unique_lock held{slot_->mutex};
  slot_->current = &hub_;
  held.unlock();

  register_retained_metrics(hub_.node);
  auto made = std::make_shared<actor_kind>();
  for (const auto type : {request_type, query_type, tick_type, vhost_check_type})
    made->handlers.emplace(type, handler{slot_, &hub_.owner, hub_.config});
  made->queries.emplace(query_type);
  made->idle_after = std::chrono::seconds{3};
  return kind_.start(std::move(made));
}

void state_kind::stop() {
  kind_.stop();
  if (!slot_) return;
  const std::lock_guard guard{slot_->mutex};
  if (slot_->current == &hub_) slot_->current = nullptr;
}

}  // namespace posthorn::mqtt

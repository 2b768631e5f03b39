#include "gateway/mqtt/state_kind.hpp"

#include "broker/actor_registry.hpp"
#include "broker/durable/internal_actors.hpp"
#include "gateway/mqtt/hub.hpp"
#include "gateway/mqtt/state_turn.hpp"

#include <condition_variable>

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

result<void> state_kind::start() {
  if (const auto earlier = hub_.node.actors->find_kind(mqtt_kind)) {
    const auto* const own = earlier->handlers.begin()->second.target<handler>();
    if (own == nullptr)
      return refused("the kind '" + earlier->name + "' is reserved for MQTT: choose another name");
    slot_ = own->slot;
    is_added_ = true;
  } else {
    slot_ = std::make_shared<hub_slot>();
  }
  std::unique_lock held{slot_->mutex};
  slot_->current = &hub_;
  held.unlock();
  if (is_added_) return {};
  const auto stored = hub_.node.actors->names(std::string{mqtt_kind} + '/', "", 1);
  return exists() || (hub_.node.others == nullptr && stored && !stored->empty()) ? add() : result<void>{};
}

void state_kind::stop() {
  thread_ = {};
  if (!slot_) return;
  const std::lock_guard guard{slot_->mutex};
  if (slot_->current == &hub_) slot_->current = nullptr;
}

bool state_kind::exists() const {
  if (is_added_) return true;
  const auto access = hub_.owner.access();
  return hub_.node.others != nullptr ? access->home_of_kind(mqtt_kind).has_value()
                                     : access->shard_rule_of(std::string{mqtt_kind}).is_sharded();
}

result<void> state_kind::add() {
  auto made = std::make_shared<actor_kind>();
  made->name = mqtt_kind;
  for (const auto type : {request_type, query_type, tick_type})
    made->handlers.emplace(type, handler{slot_, &hub_.owner, hub_.config});
  made->queries.emplace(query_type);
  made->shards = {.service = made->name, .count = 6};
  made->idle_after = std::chrono::seconds{3};
  made->is_strictly_ordered = true;
  made->supervision.back_off.maximum = std::chrono::seconds{1};
  // No exchange can have this name. A queue of dead letters would show the messages of all virtual hosts, and senders
  // repeat their requests anyway.
  made->rules.dead_letter_exchange = made->name;
  auto added = hub_.node.actors->add({std::move(made)});
  is_added_ = added.has_value();
  return added;
}

void state_kind::add_soon() {
  if (is_added_) return;
  std::call_once(thread_started_, [this] {
    thread_ = std::jthread{[this](const std::stop_token& stopping) {
      std::mutex unshared;
      std::unique_lock held{unshared};
      for (std::string logged; !stopping.stop_requested();) {
        const auto added = add();
        if (added) return;
        if (std::exchange(logged, added.error().text) != added.error().text)
          hub_.node.log(node_context::severity::warning,
                        "MQTT cannot store sessions yet, retrying: " + logged);
        std::condition_variable_any{}.wait_for(held, stopping, std::chrono::milliseconds{500},
                                               [] { return false; });
      }
    }};
  });
}

}  // namespace posthorn::mqtt

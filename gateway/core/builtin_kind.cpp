#include "gateway/core/builtin_kind.hpp"

#include "broker/broker.hpp"
#include "durable/actor_registry.hpp"

#include <condition_variable>

namespace posthorn::gateway {

result<void> builtin_kind::start(std::shared_ptr<actor_kind> kind) {
  kind->name = name_;
  kind->shards = {.service = name_, .count = 6};
  kind->is_strictly_ordered = true;
  kind->supervision.back_off.maximum = std::chrono::seconds{1};
  // No exchange can have this name. A queue of dead letters would show the messages of all virtual hosts, and senders
  // repeat their requests anyway.
  kind->rules.dead_letter_exchange = name_;
  kind_ = std::move(kind);

  const auto& node = owner_.context();
  is_added_ = node.actors->find_kind(name_) != nullptr;
  if (is_added_) return {};
  const auto stored = node.actors->names(name_ + '/', "", 1);
  return exists() || (node.others == nullptr && stored && !stored->empty()) ? add() : result<void>{};
}

bool builtin_kind::exists() const {
  if (is_added_) return true;
  const auto access = owner_.access();
  return owner_.context().others != nullptr ? access->home_of_kind(name_).has_value()
                                            : access->shard_rule_of(name_).is_sharded();
}

// Another server of the node may have added it.
result<void> builtin_kind::add() {
  auto& actors = *owner_.context().actors;
  auto added = actors.find_kind(name_) ? result<void>{} : actors.add({kind_});
  is_added_ = added.has_value();
  return added;
}

void builtin_kind::add_soon() {
  if (is_added_) return;
  std::call_once(thread_started_, [this] {
    thread_ = std::jthread{[this](const std::stop_token& stopping) {
      std::mutex unshared;
      std::unique_lock held{unshared};
      for (std::string logged; !stopping.stop_requested();) {
        const auto added = add();
        if (added) return;
        if (std::exchange(logged, added.error().text) != added.error().text)
          owner_.context().log(node_context::severity::warning,
                               "cannot add the actors of " + name_ + " yet, retrying: " + logged);
        std::condition_variable_any{}.wait_for(held, stopping, std::chrono::milliseconds{500},
                                               [] { return false; });
      }
    }};
  });
}

}  // namespace posthorn::gateway

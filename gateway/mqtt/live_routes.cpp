#include "gateway/mqtt/live_routes.hpp"

#include "broker/interfaces/internal_actors.hpp"
#include "broker/queues/port_factory.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/queues/writing/delivery_watch.hpp"
#include "durable/kinds/actor_owners.hpp"
#include "gateway/mqtt/hub.hpp"
#include "gateway/mqtt/message.hpp"
#include "gateway/mqtt/topic_tree.hpp"
#include "mailbox/routing/live_subscriptions.hpp"

namespace posthorn::mqtt {

struct live_routes::vhost_routes final : live_subscriptions {
  [[nodiscard]] queue_ptr route(std::string_view through, std::string_view key) const override {
    if (through != exchange) return nullptr;
    const auto topic = topic_of(key);
    const std::shared_lock guard{*mutex};
    return targets.any(topic) ? queue : nullptr;
  }

  [[nodiscard]] std::vector<std::string> binding_keys(std::string_view through) const override {
    std::vector<std::string> keys;
    if (through != exchange) return keys;
    const std::shared_lock guard{*mutex};
    targets.for_each(
        [&](const std::string& filter, const target&) { keys.push_back(binding_key_of(filter)); });
    return keys;
  }

  std::shared_ptr<std::shared_mutex> mutex;
  std::string exchange;
  queue_ptr queue;
  std::weak_ptr<live_slot> slot;
  topic_tree<target> targets;
  std::map<std::pair<std::string, std::uint64_t>, std::size_t> thread_counts;  // by filter and scope
};

queue_ptr live_routes::make_queue(const std::string& vhost) const {
  auto made = std::make_shared<queue_definition>();
  made->name = mqtt_subscribers_queue;
  made->id = id_of_actor(made->name);
  const auto port = make_forwarding_port(made->id, made->name,
                                         [weak = hub_.weak_from_this(), vhost](queue_message& message) {
                                           const auto alive = weak.lock();
                                           return alive && alive->routes.on_message(vhost, message);
                                         });
  port->durable = false;
  port->described = made->name;
  made->port = port;
  return made;
}

live_routes::vhost_routes& live_routes::update(target to, const peer_change& what) {
  auto& routes = vhosts_[what.vhost];
  if (!routes) {
    routes = std::make_shared<vhost_routes>();
    routes->mutex = mutex_;
    routes->exchange = hub_.config.exchange;
    routes->queue = make_queue(what.vhost);
  }
  to.scope = static_cast<live_scope>(what.number);
  if (what.what == peer_change::verb::add_filter) {
    routes->targets.add(what.text, to);
  } else {
    routes->targets.remove(what.text, to);
  }
  attach(what.vhost, routes);
  return *routes;
}

void live_routes::attach(const std::string& vhost, const std::shared_ptr<vhost_routes>& routes) {
  const auto port = hub_.owner.find_vhost(vhost);
  if (!port) return;
  const std::shared_ptr<live_slot> slot{port->snapshot()->live()};
  if (std::exchange(routes->slot, slot).lock() != slot) slot->set(routes);
  slot->changed();
}

void live_routes::attach_all() {
  const std::lock_guard guard{*mutex_};
  std::erase_if(vhosts_,
                [](const auto& one) { return one.second->targets.empty() && one.second->slot.expired(); });
  for (const auto& [vhost, routes] : vhosts_) attach(vhost, routes);
}

void live_routes::detach_all() {
  const std::lock_guard guard{*mutex_};
  for (const auto& [vhost, routes] : std::exchange(vhosts_, {})) {
    if (const auto slot = routes->slot.lock()) slot->set(nullptr);
  }
}

void live_routes::change(std::size_t thread, const peer_change& what) {
  const std::lock_guard guard{*mutex_};
  auto& counts = update({false, thread}, what).thread_counts;
  const auto count = counts.try_emplace({what.text, what.number}).first;
  const bool is_news =
      what.what == peer_change::verb::add_filter ? count->second++ == 0 : --count->second == 0;
  if (count->second == 0) counts.erase(count);
  if (is_news) hub_.peers.announce(what);
}

void live_routes::follow(node_number node, std::span<const peer_change> changes, bool replaces) {
  const std::lock_guard guard{*mutex_};
  std::vector<peer_change> removed;
  for (auto one = vhosts_.begin(); replaces && one != vhosts_.end(); ++one) {
    one->second->targets.for_each([&](const std::string& filter, const target& to) {
      if (to.is_node && to.number == node.value)
        removed.push_back(
            {peer_change::verb::remove_filter, one->first, filter, static_cast<std::uint64_t>(to.scope)});
    });
  }
  for (const auto& one : removed) update({true, node.value}, one);
  for (const auto& one : changes) {
    if (one.what <= peer_change::verb::remove_filter) update({true, node.value}, one);
  }
}

void live_routes::list(std::vector<peer_change>& into) {
  const std::shared_lock guard{*mutex_};
  for (const auto& [vhost, routes] : vhosts_) {
    for (const auto& [key, count] : routes->thread_counts)
      into.push_back({peer_change::verb::add_filter, vhost, key.first, key.second});
  }
}

bool live_routes::on_message(const std::string& vhost, queue_message& message) {
  constexpr std::size_t unawaited_size_max = std::size_t{64} << 20;
  std::vector<envelope_ptr> messages;
  completion done;
  if (auto* const batch = std::get_if<publish_batch>(&message)) {
    std::vector<settlement> all;
    for (auto& one : batch->messages) {
      if (all.empty() || all.back().by != one.from || all.back().last + 1 != one.number)
        all.push_back({one.from, one.number, one.number, false});
      all.back().last = one.number;
      messages.push_back(std::move(one.message));
    }
    done = when_all_done([to = batch->from, all] { caf::anon_send(to, settled{all}); });
  } else if (auto* const sent = std::get_if<arrived>(&message)) {
    const auto watch = take_watch(*sent);
    if (*unawaited_size_ > unawaited_size_max) {
      hub_.dropped->inc(std::ssize(sent->unstored));
      hub_.node.discards.note(discard_cause::mqtt_overload, vhost, hub_.config.exchange, "",
                              sent->unstored.size());
      return true;
    }
    std::size_t size = 0;
    for (auto& one : sent->unstored) size += messages.emplace_back(std::move(one.message))->footprint();
    *unawaited_size_ += size;
    done = when_all_done([total = unawaited_size_, size, watch] { *total -= size; });
  } else {
    return false;
  }
  dispatch(vhost, messages, done, /*is_from_peer=*/false);
  return true;
}

void live_routes::dispatch(const std::string& vhost, std::span<const envelope_ptr> messages,
                           const completion& done, bool is_from_peer) {
  struct share {
    std::vector<envelope_ptr> messages;
    const envelope_ptr* last = nullptr;  // Several filters may lead a message to one target.
  };
  std::map<target, share> shares;
  std::shared_lock held{*mutex_};
  const auto routes = vhosts_.find(vhost);
  if (routes == vhosts_.end()) return;
  for (const auto& message : messages) {
    const auto view = view_of(*message);
    if (!view) continue;
    routes->second->targets.match(view->topic(), [&](const target& to) {
      if ((to.is_node && is_from_peer) || (to.scope == live_scope::qos_0 && view->qos != 0)) return;
      auto& one = shares[{to.is_node, to.number}];
      if (std::exchange(one.last, &message) != &message) one.messages.push_back(message);
    });
  }
  held.unlock();
  for (auto& [to, one] : shares) {
    if (to.is_node) {
      hub_.peers.forward({to.number}, vhost, std::move(one.messages), done);
      continue;
    }
    auto& thread = hub_.threads[to.number];
    thread.mailbox->post(
        [&thread, some = local_subscribers::batch{vhost, std::move(one.messages), done}]() mutable {
          thread.subscribers.deliver(std::move(some));
        });
  }
}

}  // namespace posthorn::mqtt

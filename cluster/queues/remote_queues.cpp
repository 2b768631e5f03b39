#include "cluster/queues/remote_queues.hpp"

#include "actors/run_here.hpp"
#include "actors/woken_together.hpp"
#include "broker/broker.hpp"
#include "broker/interfaces/causal_stamps.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "cluster/schema/shared_schema.hpp"
#include "durable/actor_registry.hpp"

#include <type_traits>

namespace posthorn::cluster {

mailbox_address address_of(const queue_port& proxy) {
  const auto vhost = proxy.origin->vhost.lock();
  return {proxy.id, vhost ? vhost->name() : std::string{}, proxy.origin->name};
}

remote_queues::remote_queues(node_context& context, links& to_others, shared_schema& schema)
    : traffic_transport{context, to_others},
      schema_{schema},
      gate_{to_others, schema, [this](node_number from, traffic& come) { take(from, come); }},
      remote_clients_{*this},
      courier_{*this, addresses_} {
  proxies_.emplace(static_cast<traffic_transport&>(*this));
  network.listen(topic::queues,
                 {.on_frame = [this](node_number from, const frame& come) { gate_.on_frame(from, come); },
                  .on_up = [this](node_number other) { on_up(other); },
                  .on_down = [this](node_number other) { on_down(other); },
                  .on_room = [this](node_number other) { peers_[other].beyond_window.clear(); }});
}

void remote_queues::detach() {
  proxies_.reset();
  peers_.clear();
}

// --- any thread ---------------------------------------------------------------------------------------------------

void remote_queues::forward(std::vector<proxied_message> messages) {
  network.post([this, all = std::move(messages)]() mutable { proxies_->forward(all); });
}

void remote_queues::answer(node_number at, direct_reply what) {
  network.post([this, at, direct = std::move(what)] {
    if (!network.has_room(at, topic::queues)) return node.counters.unroutable->inc();
    send_one(at, direct);
  });
}

bool remote_queues::is_up(node_number other) const {
  const std::lock_guard guard{mutex_};
  return other == node.number || up_.contains(other);
}

// --- the way ------------------------------------------------------------------------------------------------------

void remote_queues::send(node_number to, std::vector<traffic_item> items) {
  traffic out{0, std::move(items)};
  gate_.name_index(out);
  // The relay's frames contain nothing but parcels and receipts.
  if (!out.items.empty() && (std::holds_alternative<parcel>(out.items.front()) ||
                             std::holds_alternative<receipt>(out.items.front())))
    out.stamp = node.stamps->stamp();
  if (to == node.number) return network.post([this, to, own = std::move(out)]() mutable { take(to, own); });
  if (!network.is_up(to)) return;
  auto made = frame_of(out);
  // The budget soon forgets the publishes of a client that has gone, but they still wait here.
  if (std::holds_alternative<queue_call>(out.items.front()) && !network.has_room(to, topic::queues)) {
    std::size_t size = 0;
    for (const auto& one : made.envelopes) size += one->footprint();
    if (size != 0) peers_[to].beyond_window.emplace_back(node.publishes, size);
  }
  network.send(to, topic::queues, std::move(made));
}

std::shared_ptr<queue_port> remote_queues::find(const mailbox_address& address) const {
  if (broker_ == nullptr) return nullptr;
  if (source_of(address.id) == id_source::name) {
    return node.actors->home_of_actor(address.name) == node.number ? node.actors->find(address.name)
                                                                   : nullptr;
  }
  const auto port = node.is_home(address.id) ? addresses_.port_at(address) : nullptr;
  // Whoever comes this way to an adopted queue means its old port.
  return port && port->predecessor ? port->predecessor : port;
}

// --- other nodes --------------------------------------------------------------------------------------------------

void remote_queues::on_up(node_number other) {
  const std::lock_guard guard{mutex_};
  up_.insert(other);
}

void remote_queues::on_down(node_number other) {
  {
    const std::lock_guard guard{mutex_};
    up_.erase(other);
  }
  gate_.on_down(other);
  peers_.erase(other);
  proxies_->on_down(other);
  remote_clients_.on_down(other);
  courier_.on_down(other);
}

void remote_queues::take(node_number from, traffic& come) {
  const run_here queues{node.system};
  node.stamps->hear(come.stamp);
  std::optional<woken_together> outboxes;
  const bool knows_all = come.schema_index != 0 && come.schema_index <= schema_.followed_index();
  for (auto& any : come.items) {
    std::visit(
        [&]<class Item>(Item& item) {
          if constexpr (std::is_same_v<Item, queue_call>) {
            remote_clients_.on(from, item, knows_all);
          } else if constexpr (std::is_same_v<Item, client_news>) {
            proxies_->on(from, item);
          } else if constexpr (std::is_same_v<Item, parcel> || std::is_same_v<Item, receipt>) {
            if (!outboxes) outboxes.emplace();
            courier_.on(from, item);
          } else if constexpr (std::is_same_v<Item, direct_reply>) {
            if (const auto direct = node.answers.load()) direct->answer(item.address, item.message);
          } else {
            remote_clients_.on(from, item);
          }
        },
        any);
  }
}

}  // namespace posthorn::cluster

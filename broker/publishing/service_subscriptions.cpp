#include "broker/publishing/service_subscriptions.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/upgrade_gate.hpp"
#include "broker/queues/dead_letters/kept_queue.hpp"
#include "broker/queues/port_factory.hpp"
#include "broker/queues/topology/vhost_topics.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/queues/working_port.hpp"
#include "broker/queues/writing/guarded_receivers.hpp"
#include "broker/queues/writing/subscribed_actor.hpp"
#include "mailbox/kafka/feed.hpp"
#include "mailbox/queue/kept_letter.hpp"
#include "mailbox/routing/id_pattern.hpp"

#include <map>
#include <utility>

namespace posthorn {
namespace {

template <class Visit>
void for_each_current_subscription(const access_registry& catalog, const Visit& visit) {
  for (const auto& [name, service] : catalog.services()) {
    const auto* const release = service.find_release(service.current);
    if (release == nullptr) continue;
    for (const auto& kind : release->kinds) {
      for (const auto& one : kind.subscriptions) visit(kind.name, one);
    }
  }
}

binding_ptr feed_of_subscription(const std::string& kind, const subscription_manifest& wanted) {
  auto feed = std::make_shared<binding_definition>();
  feed->id = kafka::subscription_binding;
  feed->source = wanted.topic;
  feed->destination = kind + '/';
  feed->durable = true;
  encode_table({{"x-type", field_value::of_string(wanted.message)}}, feed->arguments);
  feed->arguments.erase(0, 4);  // A binding stores the table without its length.
  return feed;
}

// This receiver keeps a message whose key is no valid actor id. Its `type` is "KIND/".
struct invalid_id_keeper final : subscribed_actor {
  using subscribed_actor::subscribed_actor;

  [[nodiscard]] envelope_ptr convert(const envelope& published) const override {
    return make_kept_letter(*without_private_key(envelope_ptr{&published}),
                            {keep_reason::no_queue, type, "its routing key cannot be the id of an actor"},
                            std::chrono::seconds{node.clock.date() / 1000});
  }

  // Returns null while the queue is being declared, or has no room.
  [[nodiscard]] std::shared_ptr<queue_port> find_port() const override {
    const auto vhost = node.actors_vhost.lock();
    const queue_ptr kept = vhost ? want_kept_queue(node, *vhost) : nullptr;
    if (!kept) return nullptr;
    const working_port working{*kept};
    const std::uint64_t size = working->coming_size + working->ready_size;
    if (size >= stray_size_max(*port_of(*kept).rules())) return nullptr;
    return port_of(*kept).shared_from_this();
  }
};

// All of these pseudo queues have the same name and id, so a message is kept once.
queue_ptr invalid_id_queue(node_context& node, const vhost_port& vhost, const std::string& prefix) {
  const auto to = std::make_shared<const invalid_id_keeper>(node, vhost.keeper, prefix);
  auto out = std::make_shared<queue_definition>(*vhost.keeper);
  out->name = "(invalid actor id)";
  out->of_actor = out->is_subscription = true;
  auto port = make_forwarding_port(out->id, out->name, [to](queue_message& message) {
    auto* const batch = std::get_if<publish_batch>(&message);
    if (batch == nullptr) return false;
    for (auto& one : batch->messages) one.message = to->convert(*one.message);
    port_of(*to->mailbox).post(std::move(message));
    return true;
  });
  port->subscriber = to;
  out->port = std::move(port);
  return out;
}

class current_subscriptions final : public actor_subscriptions {
public:
  current_subscriptions(node_context& node, const access_registry& catalog) : node_{node} {
    for_each_current_subscription(catalog, [this](const std::string& kind, const subscription_manifest& one) {
      if (one.topic.empty()) {
        by_exchange_.emplace(one.exchange, entry{kind + '/', id_pattern{one.pattern}, one.message});
      } else {
        feeds_.push_back(feed_of_subscription(kind, one));
      }
    });
  }

  [[nodiscard]] bool empty() const noexcept { return by_exchange_.empty() && feeds_.empty(); }

  void route(std::string_view exchange, std::string_view key, bool is_trial,
             std::vector<queue_ptr>& out) const override {
    for (auto [at, end] = by_exchange_.equal_range(exchange); at != end; ++at) {
      const auto& one = at->second;
      const auto id = one.pattern.match(key);
      if (!id) continue;
      if (key.size() <= envelope::name_size_max && is_valid_actor_id(one.prefix, *id)) {
        out.push_back(subscription_queue(node_, one.prefix + std::string{*id}, one.type));
      } else if (!is_trial) {
        if (const auto vhost = node_.actors_vhost.lock(); vhost && is_upgraded_everywhere(node_.schema)) {
          out.push_back(invalid_id_queue(node_, *vhost, one.prefix));
        } else {
          node_.discards.note(discard_cause::invalid_actor_id, "/", one.prefix, route_detail(exchange, key));
        }
      }
    }
  }

  void add_binding_keys(std::string_view exchange, std::vector<std::string>& out) const override {
    for (auto [at, end] = by_exchange_.equal_range(exchange); at != end; ++at)
      out.push_back(at->second.pattern.binding_key());
  }

  [[nodiscard]] const std::vector<binding_ptr>& feeds() const override { return feeds_; }

private:
  struct entry {
    std::string prefix;
    id_pattern pattern;
    std::string type;
  };

  node_context& node_;
  std::multimap<std::string, entry, std::less<>> by_exchange_;  // It keeps the order of the manifest.
  std::vector<binding_ptr> feeds_;
};

// Returns the feeds before and after the change.
topology::changes apply_subscriptions(node_context& node, const access_registry& catalog, live_slot& slot) {
  const auto next = std::make_shared<const current_subscriptions>(node, catalog);
  topology::changes out;
  if (const auto before = slot.actors()) {
    for (const auto& feed : before->feeds()) out.emplace_back(binding_removed{feed});
  }
  for (const auto& feed : next->feeds()) out.emplace_back(binding_added{feed});
  slot.set_actors(next->empty() ? nullptr : next);
  return out;
}

}  // namespace

void follow_service_subscriptions(node_context& node) {
  const auto slot = node.actors_vhost.lock()->snapshot()->live();
  auto followed = node.access->snapshot();
  apply_subscriptions(node, *followed, *slot);
  node.access->listen(slot.get(), [&node, slot, followed]() mutable {
    const auto before = std::exchange(followed, node.access->snapshot());
    if (&before->services() == &followed->services()) return;
    const auto changes = apply_subscriptions(node, *followed, *slot);
    if (const auto vhost = node.actors_vhost.lock()) notify_partitions(*vhost->snapshot(), changes);
  });
}

void find_subscription_problems(const node_context& node, std::vector<problem>& out) {
  const auto vhost = node.actors_vhost.lock();
  if (!vhost) return;
  const auto where = vhost->snapshot();
  const auto check = [&](const std::string& kind, const subscription_manifest& one) {
    const bool wants_topic = !one.topic.empty();
    const auto& name = wants_topic ? one.topic : one.exchange;
    const auto* const source = where->find_exchange(name);
    if (source != nullptr && !source->is_hidden() && wants_topic == (source->topic != nullptr)) return;
    const std::string wanted = wants_topic ? "Kafka topic " : "exchange ";
    problem found{problem_kind::subscription_refused, "kind " + in_quotes(kind + '/'),
                  "the handler " + in_quotes(one.message) + " gets no messages, because there is no " +
                      wanted + in_quotes(name)};
    found.remedy = source == nullptr
                       ? "create the " + wanted + "in the virtual host '/'"
                       : "subscribe to a Kafka topic with `topic`, and to an exchange with `exchange`";
    out.push_back(std::move(found));
  };
  for_each_current_subscription(*node.access->snapshot(), check);
}

}  // namespace posthorn

#include "gateway/links/link_spec.hpp"

#include "base/readable_text.hpp"
#include "mailbox/queue/balance.hpp"

namespace posthorn::gateway {

const std::string& link_spec::local_name() const {
  return (kind == link_kind::federated_exchange ? route.destination.exchange : route.destination.queue)
      .value();
}

std::string link_spec::title() const {
  const auto named = in_quotes(route.options.name), place = " in vhost " + in_quotes(vhost);
  if (kind == link_kind::shovel) return "shovel " + named + place;
  return "the federation link from " + named +
         (kind == link_kind::federated_queue ? " to queue " : " to exchange ") + in_quotes(local_name()) +
         place;
}

std::string link_spec::connection_name() const {
  const auto& name = route.options.name;
  return kind == link_kind::shovel ? "Shovel " + name
                                   : "Federation link (upstream: " + name + ", policy: " + policy + ')';
}

std::string link_spec::source_queue(const link_uri& at) const {
  if (kind != link_kind::federated_exchange) return route.source.queue.value_or("");
  auto name = "federation: " + route.source.exchange.value() + " -> " + cluster_name;
  if (at.vhost != vhost) name += ':' + vhost;
  if (at.vhost != vhost || route.source.exchange != local_name()) name += ':' + local_name();
  // The names of its exchanges are two bytes longer.
  constexpr std::size_t size_max = 253, kept_size = 230;
  return name.size() <= size_max
             ? name
             : std::string{cut_between_characters(name, kept_size)} + ' ' + std::to_string(stable_hash(name));
}

// Another host may be another address of the same broker, so only the virtual host and the queue count.
bool has_same_source(const link_spec& previous, const link_spec& next) {
  const auto& from = previous.route.source.uris.front();
  const auto& to = next.route.source.uris.front();
  // The consumer's name is part of the name of an AMQP 1.0 subscription.
  const auto& address = previous.route.source.address;
  if (address != next.route.source.address ||
      (address && previous.route.options.consumer_tag != next.route.options.consumer_tag))
    return false;
  return from.vhost == to.vhost && previous.source_queue(from) == next.source_queue(to);
}

}  // namespace posthorn::gateway

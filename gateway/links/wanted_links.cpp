#include "gateway/links/wanted_links.hpp"

#include "access/access_registry.hpp"
#include "mailbox/queue/balance.hpp"
#include "mailbox/queue/kept_letter.hpp"

namespace posthorn::gateway {
namespace {

std::uint64_t link_id_of(const vhost_entry& vhost, const link_spec& spec) {
  auto text = std::to_string(link_site_of(vhost)) + ' ' + std::to_string(static_cast<int>(spec.kind)) + ' ' +
              spec.route.options.name;
  if (spec.kind != link_kind::shovel) {
    const auto& source = spec.route.source;
    text += '\0' + spec.local_name() + '\0' + source.exchange.value_or("") + source.queue.value_or("");
  }
  return stable_hash(text) | 1U;
}

void add_federation_links(const vhost_entry& vhost, policy_subject subject, const std::string& name,
                          const field_table& arguments, std::vector<link_spec>& out) {
  const auto* const policy = vhost.policies.ordinary.match(subject, name);
  if (policy == nullptr || arguments.contains("x-internal-purpose")) return;  // [link 5]
  for (auto& upstream : upstreams_of(vhost, policy->definition)) {
    auto& spec = out.emplace_back();
    auto& route = spec.route;
    route.options = upstream.options;
    route.source.uris = upstream.uris;
    route.destination = {.uris = {{.vhost = vhost.what.name}}, .is_predeclared = true};
    if (subject == policy_subject::exchange) {
      spec.kind = link_kind::federated_exchange;
      route.source.exchange = upstream.exchange.value_or(name);
      route.destination.exchange = name;
    } else {
      spec.kind = link_kind::federated_queue;
      route.source.queue = upstream.queue.value_or(name);
      route.source.queue_arguments = arguments;
      route.destination.queue = name;
      route.consumer_arguments.add("x-priority", field_value::of_long(-1));
    }
    spec.upstream = std::move(upstream);
    spec.policy = policy->name;
  }
}

void add_links_of(const vhost_entry& vhost, const exchange_state& state, std::vector<link_spec>& out) {
  const auto& exchange = state.definition;
  const auto arguments = decode_arguments(exchange.arguments);
  if (arguments && !exchange.name.empty() && !exchange.internal && !state.topic)
    add_federation_links(vhost, policy_subject::exchange, exchange.name, *arguments, out);
}

void add_links_of(const vhost_entry& vhost, const queue_ptr& queue, std::vector<link_spec>& out) {
  const auto arguments = decode_arguments(queue->arguments);
  if (!arguments || queue->of_actor || queue->owner || queue->name == kept_queue) return;
  if (const auto subject = policy_subject_of(*arguments); subject != policy_subject::stream)
    add_federation_links(vhost, subject, queue->name, *arguments, out);
}

void identify_links(const vhost_entry& vhost, const std::string& cluster_name, std::vector<link_spec>& out) {
  for (auto& spec : out) {
    spec.vhost = vhost.what.name;
    spec.cluster_name = cluster_name;
    spec.id = link_id_of(vhost, spec);
  }
}

}  // namespace

std::vector<link_spec> wanted_links(const vhost_entry& vhost, const topology& where,
                                    const std::string& cluster_name) {
  std::vector<link_spec> out;
  for (auto& shovel : shovels_of(vhost)) out.push_back({.route = std::move(shovel)});
  const auto add = [&](const auto& object) { add_links_of(vhost, object, out); };
  where.for_each_exchange(add);
  where.for_each_queue(add);
  identify_links(vhost, cluster_name, out);
  return out;
}

std::vector<link_spec> unshared_links(const vhost_entry& vhost, const topology& where, const topology& other,
                                      const std::string& cluster_name) {
  std::vector<link_spec> out;
  where.for_each_unshared(other, [&](const auto& object) { add_links_of(vhost, object, out); });
  identify_links(vhost, cluster_name, out);
  return out;
}

}  // namespace posthorn::gateway

#include "management/api/messaging/routing_plan.hpp"

#include "mailbox/message/carbon_copies.hpp"
#include "mailbox/message/field_table.hpp"
#include "mailbox/routing/federation.hpp"
#include "mailbox/routing/headers_index.hpp"

#include <algorithm>
#include <span>
#include <utility>

namespace posthorn::http {
namespace {

// All bindings of an exchange that let the message pass. Of those of which one is chosen, the ones that lead to a queue of the plan.
class fitting_bindings {
public:
  fitting_bindings(const topology& where, std::string_view key, std::span<const std::byte> properties,
                   const std::vector<queue_ptr>& reached)
      : where_{where}, keys_{copy_keys(properties)}, reached_{reached}, properties_{properties} {
    keys_.insert(keys_.begin(), std::string{key});
    if (auto decoded = decode_table(headers_of(properties))) headers_ = std::move(*decoded);
  }

  [[nodiscard]] std::vector<binding_ptr> of(const exchange_state& exchange) const {
    std::vector<binding_ptr> out;
    if (exchange.hops && !exchange.hops->lets_pass(headers_)) return out;
    const auto add = [&](const binding_ptr& one) {
      if (one->selector && !one->selector->matches(properties_, headers_)) return;
      if (std::find(out.begin(), out.end(), one) == out.end()) out.push_back(one);
    };
    const auto add_if = [&](auto fits) {
      exchange.bindings.for_each([&](const std::string&, const binding_ptr& one) {
        if (fits(*one)) add(one);
      });
    };
    switch (exchange.routes_as) {
      case exchange_type::direct:
        add_if([&](const binding_definition& one) {
          return std::find(keys_.begin(), keys_.end(), one.routing_key) != keys_.end();
        });
        break;
      case exchange_type::topic:
        for (const auto& key : keys_) exchange.patterns.for_each_match(key, add);
        break;
      case exchange_type::headers:
        add_if([&](const binding_definition& one) { return headers_match(one.headers, headers_); });
        break;
      case exchange_type::consistent_hash:
      case exchange_type::modulus_hash:
      case exchange_type::random:
      case exchange_type::local_random:
        add_if([&](const binding_definition& one) { return out.empty() && leads_to_reached(one); });
        break;
      case exchange_type::partitioned: break;  // Its bindings are feeds, which route no publishes.
      case exchange_type::fanout:
      case exchange_type::recent_history:
      case exchange_type::delayed:
      case exchange_type::federation_upstream:
      case exchange_type::deduplicating: add_if([](const binding_definition&) { return true; }); break;
    }
    return out;
  }

private:
  [[nodiscard]] bool leads_to_reached(const binding_definition& one) const {
    if (one.kind != destination_kind::queue) return where_.find_exchange(one.destination) != nullptr;
    return std::any_of(reached_.begin(), reached_.end(),
                       [&](const queue_ptr& queue) { return queue->name == one.destination; });
  }

  const topology& where_;
  std::vector<std::string> keys_;
  const std::vector<queue_ptr>& reached_;
  std::span<const std::byte> properties_;
  field_table headers_;
};

bool has_subscribers(const topology& where, const exchange_state& exchange, std::string_view key) {
  const auto& name = exchange.definition.name;
  std::vector<queue_ptr> actors;
  if (const auto kinds = where.live()->actors()) kinds->route(name, key, /*is_trial=*/true, actors);
  return !actors.empty() || (exchange.routes_as == exchange_type::topic && where.live()->route(name, key));
}

}  // namespace

routing_plan plan_of(const topology& where, const exchange_state& exchange, std::string_view routing_key,
                     const basic_properties& properties) {
  std::string encoded;
  // A delayed message waits in its exchange first; the plan says where it goes from there.
  auto when_due = properties;
  if (when_due.headers) {
    when_due.headers->erase("x-delay");
    when_due.headers->erase("x-scheduled-delay");
  }
  encode_properties(when_due, encoded);
  const auto octets = std::as_bytes(std::span{encoded});
  routing_plan out;
  where.route(exchange, routing_key, octets, out.queues, {.is_first = true, .is_trial = true});
  const fitting_bindings fitting{where, routing_key, octets, out.queues};
  std::vector<const exchange_state*> to_visit{&exchange}, visited;
  while (!to_visit.empty()) {
    const auto* const at = to_visit.front();
    to_visit.erase(to_visit.begin());
    if (std::find(visited.begin(), visited.end(), at) != visited.end()) continue;
    visited.push_back(at);
    if (at->routes_as == exchange_type::random || at->routes_as == exchange_type::local_random) {
      at->bindings.for_each(
          [&out](const std::string&, const binding_ptr& one) { out.by_chance.push_back(one->destination); });
    }
    const auto bindings = fitting.of(*at);
    for (const auto& one : bindings) {
      out.bindings.push_back(one);
      if (one->kind != destination_kind::exchange) continue;
      if (const auto* const next = where.find_exchange(one->destination)) to_visit.push_back(next);
    }
    const bool is_default = at->definition.name.empty();  // to which every queue is bound by its name
    if (!bindings.empty() || has_subscribers(where, *at, routing_key) || is_default || at->topic ||
        at->alternate.empty())
      continue;
    if (const auto* const next = where.find_exchange(at->alternate)) {
      out.alternates.push_back(at->alternate);
      to_visit.push_back(next);
    }
  }
  std::sort(out.by_chance.begin(), out.by_chance.end());
  out.by_chance.erase(std::unique(out.by_chance.begin(), out.by_chance.end()), out.by_chance.end());
  return out;
}

}  // namespace posthorn::http

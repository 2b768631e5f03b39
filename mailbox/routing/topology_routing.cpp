// Finds the queues that a message goes to.
#include "mailbox/routing/topology.hpp"

#include "mailbox/message/carbon_copies.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/queue/balance.hpp"
#include "mailbox/queue/kept_letter.hpp"
#include "mailbox/routing/delayed.hpp"
#include "mailbox/routing/federation.hpp"
#include "mailbox/routing/key_prefix.hpp"
#include "mailbox/routing/topics.hpp"

#include <algorithm>
#include <optional>
#include <string>

namespace posthorn {

bool exchange_state::key_decides() const noexcept {
  if (delays || remembers || selector_count != 0) return false;
  switch (routes_as) {
    case exchange_type::direct:
    case exchange_type::fanout:
    case exchange_type::topic:
    case exchange_type::modulus_hash: return true;
    case exchange_type::consistent_hash: return hashed.of == hash_source::part::routing_key;
    case exchange_type::headers:
    case exchange_type::random:
    case exchange_type::local_random:
    case exchange_type::recent_history:
    case exchange_type::delayed:
    case exchange_type::federation_upstream:
    case exchange_type::partitioned:
    case exchange_type::deduplicating: return false;
  }
  return false;
}

namespace {

// The hash of several texts one after the other. Other texts that read the same when they are joined have another hash.
std::uint64_t hash_of(std::string_view text, std::uint64_t before) {
  std::string octets;
  octets.reserve(text.size() + 8);
  big_endian::append(octets, before);
  octets += text;
  return stable_hash(octets);
}

// The part of a message that a consistent hash looks at, as text: a header that is a number counts the same whatever its
// width.
std::string hashed_part(const hash_source& source, std::string_view routing_key,
                        std::span<const std::byte> properties) {
  const auto text = [](std::optional<std::string_view> found) { return std::string{found.value_or("")}; };
  switch (source.of) {
    case hash_source::part::routing_key: return std::string{routing_key};
    case hash_source::part::message_id: return text(message_id_of(properties));
    case hash_source::part::correlation_id: return text(correlation_id_of(properties));
    case hash_source::part::timestamp: {
      const auto found = property_offsets::scan(properties);
      if (!found || !found->has(property::timestamp)) return {};
      return std::to_string(
          big_endian::load<std::uint64_t>(found->value(properties, property::timestamp).data()));
    }
    case hash_source::part::header: {
      const auto headers = decode_table(headers_of(properties));
      const auto* value = headers ? headers->find(source.header) : nullptr;
      return value != nullptr ? to_string(*value) : std::string{};
    }
  }
  return {};
}

// The binding of an exchange that gives each message to one of them. It has some.
template <class ForEachKey>
const binding_ptr& chosen_binding(const exchange_state& exchange, std::string_view routing_key,
                                  std::span<const std::byte> properties, std::uint64_t chance,
                                  const ForEachKey& for_each_key) {
  const auto& choice = exchange.choice;
  if (exchange.routes_as == exchange_type::consistent_hash) {
    // It looks at one key only, the first: two keys could not both decide.
    return choice.by_weight(stable_hash(hashed_part(exchange.hashed, routing_key, properties)));
  }
  if (exchange.routes_as == exchange_type::modulus_hash) {
    std::uint64_t hash = 0;
    for_each_key([&](std::string_view key) { hash = hash_of(key, hash); });
    return choice.at(hash);
  }
  // By chance. Two such exchanges on the way of one message draw for themselves.
  return choice.at(hash_of(exchange.definition.name, chance));
}

// Returns null for the topic of the coordinators, which takes no messages.
queue_ptr chosen_partition(const topology& where, const exchange_state& topic, std::string_view key,
                           const passage& with) {
  const auto count = topic.topic->partition_count;
  const auto index =
      !key.empty() || with.is_trial
          ? kafka::partition_for_key(key, count)
          : static_cast<std::int32_t>(topic.figures->next_turn() % static_cast<std::uint64_t>(count));
  return kafka::find_partition(where, topic.definition.name, index);
}

// Returns true if a subscription matches.
bool route_to_subscribed(const live_slot& live, const exchange_state& exchange, std::string_view key,
                         const passage& with, std::vector<queue_ptr>& out) {
  const auto before = out.size();
  if (const auto kinds = live.actors(); kinds && !exchange.topic)
    kinds->route(exchange.definition.name, key, with.is_trial, out);
  return out.size() != before;
}

// An actor gets a message once. Its first matching subscription replaces the others, and its bindings.
void keep_first_subscriptions(std::span<queue_ptr> queues) {
  for (const auto& first : queues) {
    if (!first->is_subscription) continue;
    for (auto& other : queues) {
      if (other->of_actor && other->name == first->name) other = first;
    }
  }
}

}  // namespace

// An exchange that remembers messages keeps one if it leads somewhere: nobody has to remember a message that went nowhere.
// It keeps also those that cannot have passed before, so that no message overtakes another. `is_first` keeps the look from
// going through a second such exchange.
bool topology::is_kept(const exchange_state& exchange, std::string_view routing_key,
                       std::span<const std::byte> properties, const passage& with) const {
  if (exchange.delays && delay_of(properties) > 0) return true;
  if (!exchange.remembers || with.is_first) return false;
  std::vector<queue_ptr> behind;
  route(exchange, routing_key, properties, behind,
        {.chance = with.chance,
         .by_key_alone = with.by_key_alone,
         .is_first = true,
         .is_trial = true,
         .message = with.message});
  return !behind.empty();
}

// This is one function, although it is long: every message passes it, and all types of exchanges share the state of its walk.
const binding_ptr* topology::near_binding(const exchange_state& exchange, std::uint64_t chance) const {
  if (!preferred_home_ || exchange.routes_as != exchange_type::local_random) return nullptr;
  std::vector<const binding_ptr*> near;
  for (std::size_t i = 0; i < exchange.choice.size(); ++i) {
    const auto& binding = exchange.choice.at(i);
    const auto* queue = find_queue(binding->destination);
    if (queue != nullptr && home_of((*queue)->id) == *preferred_home_) near.push_back(&binding);
  }
  return near.empty() ? nullptr : near[hash_of({}, chance) % near.size()];
}

void topology::route(const exchange_state& start, std::string_view routing_key,
                     std::span<const std::byte> properties, std::vector<queue_ptr>& out,
                     const passage& with) const {
  const auto copies = with.by_key_alone ? std::vector<std::string>{} : copy_keys(properties);
  const auto for_each_key = [&](const auto& visit) {
    visit(routing_key);
    for (const auto& key : copies) visit(std::string_view{key});
  };
  const std::size_t begin = out.size();
  std::optional<field_table> headers;
  const auto decoded_headers = [&]() -> const field_table& {
    if (headers) return *headers;
    auto decoded = decode_table(headers_of(properties));
    return headers.emplace(decoded ? std::move(*decoded) : field_table{});
  };
  std::vector<const exchange_state*> to_visit, visited;
  const bool has_subscriptions = live_->has_actors();
  if (start.definition.name.empty()) {
    // Every queue is bound to the default exchange by its name: [amqp 14].
    for_each_key([&](std::string_view key) {
      if (const auto* queue = queues_.find(key);
          queue != nullptr && !(*queue)->is_hidden() && key != kept_queue)
        out.push_back(*queue);
    });
  } else {
    to_visit.push_back(&start);
  }
  while (!to_visit.empty()) {
    const auto* exchange = to_visit.back();
    to_visit.pop_back();
    if (std::find(visited.begin(), visited.end(), exchange) != visited.end()) continue;
    visited.push_back(exchange);
    if (exchange->own_mailbox) [[unlikely]] {
      if (is_kept(*exchange, routing_key, properties, with)) {
        out.push_back(exchange->own_mailbox);
        continue;
      }
    }
    bool routed = false;
    const auto follow = [&](const binding_ptr& b) {
      if (b->selector && !b->selector->matches(properties, decoded_headers(), with.message)) return;
      if (!b->arguments.empty() && !matches_key_prefix(b->arguments, routing_key)) return;
      routed = true;
      if (b->kind == destination_kind::queue) {
        if (const auto* queue = queues_.find(b->destination)) out.push_back(*queue);
      } else if (const auto* next = find_exchange(b->destination)) {
        to_visit.push_back(next);
      }
    };
    const auto follow_each = [&](const std::string&, const binding_ptr& b) { follow(b); };
    switch (exchange->routes_as) {
      case exchange_type::direct:
        for_each_key([&](std::string_view key) {
          if (const auto* set = exchange->by_key.find(key)) set->for_each(follow_each);
        });
        break;
      case exchange_type::fanout: exchange->bindings.for_each(follow_each); break;
      case exchange_type::topic:
        for_each_key([&](std::string_view key) { exchange->patterns.for_each_match(key, follow); });
        if (auto subscribers = live_->route(exchange->definition.name, routing_key)) {
          routed = true;
          out.push_back(std::move(subscribers));
        }
        break;
      case exchange_type::headers:
        exchange->headers.for_each_candidate(decoded_headers(), [&](const binding_ptr& b) {
          if (headers_match(b->headers, *headers)) follow(b);
        });
        break;
      case exchange_type::consistent_hash:
      case exchange_type::modulus_hash:
      case exchange_type::random:
      case exchange_type::local_random:
        if (const auto* near = near_binding(*exchange, with.chance)) {
          follow(*near);
        } else if (!exchange->choice.empty()) {
          follow(chosen_binding(*exchange, routing_key, properties, with.chance, for_each_key));
        }
        break;
      case exchange_type::recent_history:
        exchange->bindings.for_each(follow_each);
        if (with.histories != nullptr) with.histories->push_back(exchange->definition.name);
        break;
      case exchange_type::federation_upstream:
        if (!exchange->hops || exchange->hops->lets_pass(decoded_headers()))
          exchange->bindings.for_each(follow_each);
        break;
      case exchange_type::partitioned:  // Its bindings are feeds, which the partitions serve.
        routed = true;
        if (auto partition = chosen_partition(*this, *exchange, routing_key, with))
          out.push_back(std::move(partition));
        break;
      case exchange_type::delayed:
      case exchange_type::deduplicating: break;  // no plain types
    }
    if (has_subscriptions) [[unlikely]]
      routed |= route_to_subscribed(*live_, *exchange, routing_key, with, out);
    if (!routed && !exchange->alternate.empty()) {
      if (const auto* alternate = find_exchange(exchange->alternate)) to_visit.push_back(alternate);
    }
  }
  if (out.size() - begin > 1) {
    if (has_subscriptions) [[unlikely]]
      keep_first_subscriptions(std::span{out}.subspan(begin));
    const auto first = out.begin() + static_cast<std::ptrdiff_t>(begin);
    std::sort(first, out.end(), [](const queue_ptr& a, const queue_ptr& b) { return a->id < b->id; });
    out.erase(std::unique(first, out.end()), out.end());
  }
}

}  // namespace posthorn

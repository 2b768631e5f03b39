#include "mailbox/routing/topology.hpp"

#include "base/result.hpp"
#include "mailbox/routing/binding_arguments.hpp"
#include "mailbox/routing/exchange_arguments.hpp"
#include "mailbox/routing/federation.hpp"
#include "mailbox/routing/queue_arguments.hpp"
#include "mailbox/routing/topic_arguments.hpp"
#include "mailbox/routing/topics.hpp"

#include <algorithm>

namespace posthorn {

namespace {

using kind = refusal::kind;

// Two bindings with the same key are the same one [amqp 15].
std::string key_of(destination_kind to, std::string_view destination, std::string_view routing_key,
                   std::string_view arguments) {
  std::string key;
  key.reserve(destination.size() + routing_key.size() + arguments.size() + 8);
  key += to == destination_kind::queue ? 'q' : 'e';
  for (const auto part : {destination, routing_key}) {
    key += static_cast<char>(part.size() & 0xff);  // a short string: its length fits an octet
    key += part;
  }
  // The order in which a client writes its arguments tells nothing apart.
  if (const auto table = decode_arguments(arguments); table && table->size() > 1) {
    encode_table(table->sorted(), key);
  } else {
    key += arguments;
  }
  return key;
}

std::string key_of(binding_id id) {
  std::string key;
  big_endian::append(key, id.value);
  return key;
}
std::string destination_key(destination_kind to, std::string_view name) {
  return (to == destination_kind::queue ? "q" : "e") + std::string{name};
}

// Sorted as in the store, which needs a third of the time to erase neighbours that it needs for bindings at random.
std::vector<binding_ptr> by_age(const binding_set& bindings) {
  std::vector<binding_ptr> out;
  out.reserve(bindings.size());
  bindings.for_each([&](const std::string&, const binding_ptr& b) { out.push_back(b); });
  std::sort(out.begin(), out.end(), [](const binding_ptr& a, const binding_ptr& b) { return a->id < b->id; });
  return out;
}

}  // namespace

topology::topology(std::string vhost) : vhost_{std::move(vhost)} {
  add_exchange({"", exchange_type::direct, true, false, false, {}});
  add_exchange({"amq.direct", exchange_type::direct, true, false, false, {}});
  add_exchange({"amq.fanout", exchange_type::fanout, true, false, false, {}});
  add_exchange({"amq.topic", exchange_type::topic, true, false, false, {}});
  add_exchange({"amq.headers", exchange_type::headers, true, false, false, {}});
  add_exchange({"amq.match", exchange_type::headers, true, false, false, {}});
  // Nobody publishes there but the node: copies of messages while somebody traces them, and what happens in the broker.
  add_exchange({"amq.rabbitmq.trace", exchange_type::topic, true, false, true, {}});
  if (vhost_ == "/") add_exchange({"amq.rabbitmq.event", exchange_type::topic, true, false, true, {}});
}

void topology::set_alternate(std::string_view exchange, std::string alternate) {
  if (const auto* found = exchanges_.find(exchange); found != nullptr && found->alternate != alternate) {
    exchanges_.edit(exchange).alternate = std::move(alternate);
  }
}

const exchange_state* topology::find_exchange(std::string_view name) const noexcept {
  return exchanges_.find(name);
}

std::size_t topology::exchange_count() const noexcept {
  return exchanges_.size() - (find_exchange(kafka::groups_topic) != nullptr ? 1U : 0U);
}

void topology::add_exchange(exchange_definition definition) {
  exchange_state state;
  state.routes_as = routing_type_of(definition.type, {});
  if (const auto arguments = decode_arguments(definition.arguments)) {
    if (const auto* alternate = arguments->find("alternate-exchange")) {
      state.alternate = as_string(*alternate).value_or("");
    }
    state.routes_as = routing_type_of(definition.type, *arguments);
    state.delays = definition.type == exchange_type::delayed;
    state.remembers = remembers_messages(definition.type, *arguments);
    if (state.routes_as == exchange_type::consistent_hash) state.hashed = hash_source_of(*arguments);
    if (state.routes_as == exchange_type::federation_upstream)
      state.hops = std::make_shared<const hop_limit>(hop_limit::of(*arguments));
  }
  if (definition.type == exchange_type::partitioned) {
    state.topic = kafka::stored_topic(definition.arguments);
    topic_names_.set(kafka::topic_id_text(state.topic->id), definition.name);
  }
  state.definition = std::move(definition);
  state.figures = std::make_shared<exchange_stats>();
  const auto name = state.definition.name;
  exchanges_.set(name, std::move(state));
}

// --- exchanges --------------------------------------------------------------------------------------------------

std::optional<refusal> topology::on(const declare_exchange& c, changes& out) {
  if (kafka::declares_topic(c)) return declare_topic(c, out);
  if (auto refused = check_declaration(c)) return refused;
  if (c.passive || find_exchange(c.name) != nullptr) return std::nullopt;
  exchange_definition made{c.name,     *exchange_type_of(c.type), c.durable, c.auto_delete, c.internal,
                           c.arguments};
  const bool remembers = remembers_messages(made.type, decode_arguments(c.arguments).value());
  if (remembers || made.type == exchange_type::delayed) made.id = c.id;
  add_exchange(made);
  out.emplace_back(exchange_added{std::move(made)});
  return std::nullopt;
}

std::optional<refusal> topology::on(const delete_exchange& c, changes& out) {
  if (auto refused = check_deletion(c)) return refused;
  if (const auto* found = find_exchange(c.name); found != nullptr && found->topic) {
    remove_topic(c.name, out);
  } else {
    remove_exchanges({c.name}, out);
  }
  return std::nullopt;
}

// A removed exchange takes its bindings along, those may have been the last of an auto-delete exchange [amqp 16], and so
// on: a list of names instead of a recursion, because clients decide how long such a chain is.
void topology::remove_exchanges(std::vector<std::string> names, changes& out) {
  while (!names.empty()) {
    const auto name = std::move(names.back());
    names.pop_back();
    for (auto& unused : remove_exchange(name, out)) names.push_back(std::move(unused));
  }
}

std::vector<std::string> topology::remove_exchange(const std::string& name, changes& out) {
  const auto* found = exchanges_.find(name);
  if (found == nullptr) return {};
  const exchange_state exchange = *found;
  exchanges_.erase(name);
  if (exchange.topic) topic_names_.erase(kafka::topic_id_text(exchange.topic->id));
  out.emplace_back(exchange_removed{exchange.definition});
  // Nobody finds it any more: only the bindings that lead to it have to be forgotten, and not how it finds its own.
  forget_source(exchange);
  for (auto& binding : by_age(exchange.bindings)) out.emplace_back(binding_removed{std::move(binding)});
  return remove_bindings_to(destination_kind::exchange, name, out);
}

// --- queues -----------------------------------------------------------------------------------------------------

std::optional<refusal> topology::on(const declare_queue& c, changes& out) {
  if (auto refused = check_declaration(c)) return refused;
  if (queues_.find(c.name) != nullptr || c.actor.value != 0) return std::nullopt;
  if (c.name.ends_with('/') &&
      by_destination_.find(destination_key(destination_kind::queue, c.name)) != nullptr) {
    return refusal{kind::precondition_failed, "queue name " + quoted_name(c.name) +
                                                  " is taken by a kind of durable actors that a topic feeds"};
  }
  queue_definition made;
  made.id = c.id;
  made.name = c.name;
  made.durable = c.durable && !c.exclusive;  // [amqp 6]
  made.auto_delete = c.auto_delete;
  if (c.exclusive) made.owner = c.by;
  made.arguments = c.arguments;
  auto shared = std::make_shared<const queue_definition>(std::move(made));
  queues_.set(c.name, shared);
  out.emplace_back(queue_added{std::move(shared)});
  return std::nullopt;
}

void topology::on(const remove_queue& c, changes& out) {
  const auto* found = queues_.find(c.name);
  if (found == nullptr || (*found)->id != c.id || (*found)->role != stream_role::plain) return;
  const queue_ptr queue = *found;
  erase_queue(c.name);
  out.emplace_back(queue_removed{queue, c.into_bin});
  remove_exchanges(remove_bindings_to(destination_kind::queue, c.name, out), out);
}

void topology::erase_queue(const std::string& name) {
  const auto* found = queues_.find(name);
  if (found != nullptr && (*found)->of_actor) --actor_count_;
  if (found != nullptr && (*found)->is_hidden()) --hidden_count_;
  queues_.erase(name);
}

void topology::attach(mailbox_id id, std::string_view name, std::shared_ptr<mailbox_port> port) {
  const auto* found = queues_.find(name);
  if (found == nullptr || (*found)->id != id) return;
  auto changed = std::make_shared<queue_definition>(**found);
  changed->port = std::move(port);
  queues_.set(name, std::move(changed));
}

void topology::attach_exchange(std::string_view exchange, std::shared_ptr<mailbox_port> port) {
  const auto* found = find_exchange(exchange);
  if (found == nullptr) return;
  auto own_mailbox = std::make_shared<queue_definition>();
  own_mailbox->id = found->definition.id;
  own_mailbox->durable = found->definition.durable;
  own_mailbox->group = found->definition.group;
  own_mailbox->port = std::move(port);
  exchanges_.edit(exchange).own_mailbox = std::move(own_mailbox);
}

// --- bindings ---------------------------------------------------------------------------------------------------

std::optional<refusal> topology::on(const bind& c, changes& out) {
  const bool new_actor = c.actor && c.kind == destination_kind::queue &&
                         queues_.find(c.destination) == nullptr && !c.destination.ends_with('/');
  if (new_actor) {
    queues_.set(c.destination, c.actor);
    ++actor_count_;
  }
  auto refused = add_binding(c, out);
  if (new_actor && refused) erase_queue(c.destination);
  return refused;
}

std::optional<refusal> topology::add_binding(const bind& c, changes& out) {
  if (auto refused = check_ends(c.kind, c.source, c.destination)) return refused;
  const auto* source = find_exchange(c.source);
  const auto arguments = decode_arguments(c.arguments);
  if (!arguments) return refusal{kind::precondition_failed, arguments.error().text};
  binding_definition made;
  if (source->routes_as == exchange_type::headers) {
    auto match = header_match_of(*arguments);
    if (auto* refused = std::get_if<refusal>(&match)) return std::move(*refused);
    made.headers = std::move(std::get<header_match>(match));
  } else if (source->routes_as == exchange_type::consistent_hash) {
    auto weight = weight_of(c.routing_key);
    if (auto* refused = std::get_if<refusal>(&weight)) return std::move(*refused);
  } else if (source->routes_as == exchange_type::local_random) {
    if (auto refused = check_local_random(c)) return refused;
  } else if (source->topic) {
    if (auto refused = check_feed(c, *arguments)) return refused;
  }
  const bool to_kind = is_kind_feed(c.source, c.destination);
  if (c.kind == destination_kind::queue &&
      !to_kind) {  // only now, as RabbitMQ does, but also if the binding is there
    auto access = access_queue(c.destination, c.by);
    if (auto* refused = std::get_if<refusal>(&access)) return std::move(*refused);
  }
  const auto key = key_of(c.kind, c.destination, c.routing_key, c.arguments);
  if (source->bindings.find(key) != nullptr) return std::nullopt;  // [amqp 15]
  // With x-match all-with-x or any-with-x, the argument is a header to match.
  if (c.selects && !made.headers.with_x) {
    auto selector = selector_in(*arguments);
    if (!selector) {
      return refusal{kind::precondition_failed, "invalid arg 'x-selector' for a binding of exchange " +
                                                    quoted_name(c.source) + ": " + selector.error().text};
    }
    made.selector = std::move(*selector);
  }
  made.id = c.id;
  made.source = c.source;
  made.kind = c.kind;
  made.destination = c.destination;
  made.routing_key = c.routing_key;
  made.arguments = c.arguments;
  const bool destination_durable = c.kind == destination_kind::queue
                                       ? to_kind || (*queues_.find(c.destination))->durable
                                       : find_exchange(c.destination)->definition.durable;
  made.durable = source->definition.durable && destination_durable;
  auto shared = std::make_shared<const binding_definition>(std::move(made));
  add_binding(shared, key);
  out.emplace_back(binding_added{std::move(shared)});
  return std::nullopt;
}

std::optional<refusal> topology::on(const unbind& c, changes& out) {
  if (auto refused = check_ends(c.kind, c.source, c.destination)) {
    if (refused->why == kind::not_found) return std::nullopt;  // [amqp 13]
    return refused;
  }
  const auto key = key_of(c.kind, c.destination, c.routing_key, c.arguments);
  const auto* found = find_exchange(c.source)->bindings.find(key);
  if (found == nullptr) return std::nullopt;
  // [amqp 5], but only if there is something to take away
  if (c.kind == destination_kind::queue && !is_kind_feed(c.source, c.destination)) {
    auto access = access_queue(c.destination, c.by);
    if (auto* refused = std::get_if<refusal>(&access)) return std::move(*refused);
  }
  const binding_ptr binding = *found;
  if (remove_binding(binding, key, out)) remove_exchanges({binding->source}, out);
  return std::nullopt;
}

void topology::add_binding(const binding_ptr& binding, const std::string& key) {
  expects(find_exchange(binding->source) != nullptr, "the source of a binding exists");
  auto& source = exchanges_.edit(binding->source);
  source.bindings.set(key, binding);
  if (binding->selector) ++source.selector_count;
  if (binding->kind == destination_kind::exchange) source.leads_to_exchanges = true;
  switch (source.routes_as) {
    case exchange_type::direct: source.by_key.edit(binding->routing_key).set(key, binding); break;
    case exchange_type::fanout: break;
    case exchange_type::topic: source.patterns.add(binding->routing_key, key, binding); break;
    case exchange_type::headers: source.headers.add(binding->headers, key, binding); break;
    case exchange_type::consistent_hash: {
      const auto weight = weight_of(binding->routing_key);
      const auto* valid = std::get_if<std::uint32_t>(&weight);  // it is, unless the store says otherwise
      source.choice.add(binding, valid != nullptr ? *valid : 1);
      break;
    }
    case exchange_type::modulus_hash:
    case exchange_type::random:
    case exchange_type::local_random: source.choice.add(binding); break;
    case exchange_type::recent_history:
    case exchange_type::delayed:
    case exchange_type::federation_upstream:
    case exchange_type::partitioned:
    case exchange_type::deduplicating: break;
  }
  by_destination_.edit(destination_key(binding->kind, binding->destination))
      .edit(binding->source)
      .set(key_of(binding->id), binding);
  ++binding_count_;
}

std::vector<binding_ptr> topology::bindings_to(destination_kind to, const std::string& name) const {
  std::vector<binding_ptr> out;
  const auto* sources = by_destination_.find(destination_key(to, name));
  if (sources == nullptr) return out;
  sources->for_each([&out](const std::string&, const binding_set& from_there) {
    from_there.for_each([&out](const std::string&, const binding_ptr& one) { out.push_back(one); });
  });
  return out;
}

void topology::forget_source(const exchange_state& exchange) {
  binding_count_ -= exchange.bindings.size();
  const auto& source = exchange.definition.name;
  const binding_definition* last = nullptr;
  exchange.bindings.for_each([&](const std::string&, const binding_ptr& b) {
    // Thousands of bindings may lead to the same destination, and are forgotten with the first of them.
    if (last != nullptr && last->kind == b->kind && last->destination == b->destination) return;
    last = b.get();
    const auto destination = destination_key(b->kind, b->destination);
    const auto* sources = by_destination_.find(destination);
    if (sources == nullptr || sources->find(source) == nullptr) return;
    by_destination_.edit(destination).erase(source);
    forget_destination_if_unused(*b, destination);
  });
}

void topology::forget_destination_if_unused(const binding_definition& binding, const std::string& key) {
  if (!by_destination_.find(key)->empty()) return;
  by_destination_.erase(key);
  if (binding.kind != destination_kind::queue) return;
  const auto* queue = queues_.find(binding.destination);
  if (queue != nullptr && (*queue)->of_actor) erase_queue(binding.destination);
}

bool topology::remove_binding(const binding_ptr& binding, const std::string& key, changes& out) {
  const auto destination = destination_key(binding->kind, binding->destination);
  auto& sources = by_destination_.edit(destination);
  auto& from_there = sources.edit(binding->source);
  expects(from_there.erase(key_of(binding->id)), "a binding is known where it leads to");
  if (from_there.empty()) sources.erase(binding->source);
  forget_destination_if_unused(*binding, destination);
  --binding_count_;
  out.emplace_back(binding_removed{binding});
  expects(find_exchange(binding->source) != nullptr, "the source of a binding exists");
  auto& source = exchanges_.edit(binding->source);
  source.bindings.erase(key);
  if (binding->selector) --source.selector_count;
  switch (source.routes_as) {
    case exchange_type::direct: {
      auto& set = source.by_key.edit(binding->routing_key);
      set.erase(key);
      if (set.empty()) source.by_key.erase(binding->routing_key);
      break;
    }
    case exchange_type::fanout: break;
    case exchange_type::topic: source.patterns.remove(binding->routing_key, key); break;
    case exchange_type::headers: source.headers.remove(binding->headers, key); break;
    case exchange_type::consistent_hash:
    case exchange_type::modulus_hash:
    case exchange_type::random:
    case exchange_type::local_random: source.choice.remove(*binding); break;
    case exchange_type::recent_history:
    case exchange_type::delayed:
    case exchange_type::federation_upstream:
    case exchange_type::partitioned:
    case exchange_type::deduplicating: break;
  }
  return source.bindings.empty() && source.definition.auto_delete;
}

std::vector<std::string> topology::remove_bindings_to(destination_kind to, const std::string& name,
                                                      changes& out) {
  std::vector<std::string> unused;
  const auto* found = by_destination_.find(destination_key(to, name));
  if (found == nullptr) return unused;
  const auto sources = *found;
  sources.for_each([&](const std::string&, const binding_set& from_there) {
    for (const auto& b : by_age(from_there)) {
      const auto key = key_of(b->kind, b->destination, b->routing_key, b->arguments);
      if (remove_binding(b, key, out)) unused.push_back(b->source);
    }
  });
  return unused;
}

// --- what was decided elsewhere ---------------------------------------------------------------------------------

queue_definition actor_placeholder(std::string name) {
  queue_definition actor;
  actor.name = std::move(name);
  actor.durable = actor.of_actor = true;
  return actor;
}

const binding_ptr* topology::find_binding(const binding_definition& like) const {
  const auto* source = find_exchange(like.source);
  if (source == nullptr) return nullptr;
  return source->bindings.find(key_of(like.kind, like.destination, like.routing_key, like.arguments));
}

void topology::follow(const topology_change& change, changes& out) {
  if (const auto* added = std::get_if<queue_added>(&change)) {
    auto queue = added->queue;
    if (const auto* present = find_queue(queue->name)) {
      if ((*present)->id != queue->id || (*present)->group == queue->group) return;
      auto adopted = std::make_shared<queue_definition>(**present);
      adopted->group = queue->group;
      queue = std::move(adopted);
    } else if (queue->is_hidden()) {
      ++hidden_count_;
    }
    queues_.set(added->queue->name, std::move(queue));
    out.push_back(change);
  } else if (const auto* removed = std::get_if<queue_removed>(&change)) {
    const auto* found = find_queue(removed->queue->name);
    if (found == nullptr || (*found)->id != removed->queue->id) return;
    out.emplace_back(queue_removed{*found, removed->into_bin});
    erase_queue(removed->queue->name);
    remove_bindings_to(destination_kind::queue, removed->queue->name, out);
  } else if (const auto* made = std::get_if<exchange_added>(&change)) {
    const auto& exchange = made->exchange;
    if (const auto* known = find_exchange(exchange.name)) {
      if (known->topic) {
        if (update_topic(exchange)) out.emplace_back(exchange_added{exchange, true});
        return;
      }
      if (known->definition.id != exchange.id || known->definition.group == exchange.group) return;
      exchanges_.edit(exchange.name).definition.group = exchange.group;
    } else {
      add_exchange(exchange);
    }
    out.push_back(change);
  } else if (const auto* gone = std::get_if<exchange_removed>(&change)) {
    remove_exchange(gone->exchange.name, out);
  } else if (const auto* bound = std::get_if<binding_added>(&change)) {
    const auto& b = *bound->binding;
    if (find_exchange(b.source) == nullptr || find_binding(b) != nullptr) return;
    if (b.kind == destination_kind::queue && find_queue(b.destination) == nullptr &&
        !is_kind_feed(b.source, b.destination))
      restore(actor_placeholder(b.destination));
    restore(b);
    out.push_back(change);
  } else if (const auto* found = find_binding(*std::get<binding_removed>(change).binding)) {
    const binding_ptr b = *found;
    remove_binding(b, key_of(b->kind, b->destination, b->routing_key, b->arguments), out);
  }
}

// --- what the store held ----------------------------------------------------------------------------------------

void topology::restore(exchange_definition exchange) { add_exchange(std::move(exchange)); }

void topology::restore(queue_definition queue) {
  auto name = queue.name;
  if (queue.of_actor) ++actor_count_;
  queue.role = stream_role_of(queue.arguments);
  if (queue.is_hidden()) ++hidden_count_;
  queues_.set(name, std::make_shared<const queue_definition>(std::move(queue)));
}

void topology::restore(binding_definition binding) {
  if (const auto* source = find_exchange(binding.source);
      source != nullptr && source->routes_as == exchange_type::headers) {
    const auto arguments = decode_arguments(binding.arguments);
    if (arguments) {
      auto match = header_match_of(*arguments);
      if (auto* valid = std::get_if<header_match>(&match)) binding.headers = std::move(*valid);
    }
  }
  const auto key = key_of(binding.kind, binding.destination, binding.routing_key, binding.arguments);
  add_binding(std::make_shared<const binding_definition>(std::move(binding)), key);
}

}  // namespace posthorn

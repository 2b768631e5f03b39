#include "gateway/links/declarations.hpp"

#include <algorithm>
#include <iterator>

namespace posthorn::gateway {
namespace {

constexpr auto control = link_client::control_channel;

std::span<const std::byte> table_bytes(const std::string& encoded) noexcept {
  return std::as_bytes(std::span{encoded});
}

method::queue_declare find_queue_method(std::string_view name) {
  method::queue_declare out;
  out.queue = name;
  out.passive = true;
  return out;
}

method::exchange_declare find_exchange_method(std::string_view name) {
  method::exchange_declare out;
  out.exchange = name;
  out.type = "direct";
  out.passive = true;
  return out;
}

void declare_exchange_at(link_client& end, const exchange_definition& exchange) {
  end.request(control, method::exchange_declare{.exchange = exchange.name,
                                                .type = to_string(exchange.type),
                                                .durable = exchange.durable,
                                                .auto_delete = exchange.auto_delete,
                                                .internal = exchange.internal,
                                                .arguments = table_bytes(exchange.arguments)});
}

void ensure_queue(link_client& end, const std::string& name, const field_table& arguments,
                  const link_client::reply_handler& then) {
  end.request(
      control, find_queue_method(name), then, [&end, name, then, encoded = encoded_arguments(arguments)] {
        end.request(control,
                    method::queue_declare{.queue = name, .durable = true, .arguments = table_bytes(encoded)},
                    then);
      });
}

link_client::reply_handler remember_in(const link_client& source, source_queue& queue) {
  return [&source, &queue](const amqp091::any_method& reply) {
    const auto* const declared = std::get_if<method::queue_declare_ok>(&reply);
    if (declared == nullptr) source.fail("it sent a wrong reply to queue.declare");
    queue = {std::string{declared->queue}, declared->message_count};
  };
}

field_table federation_purpose() { return {{"x-internal-purpose", field_value::of_string("federation")}}; }

void declare_upstream(link_client& source, const link_spec& spec, const topology& local,
                      source_queue& queue) {
  const auto* const federated = local.find_exchange(spec.local_name());
  if (federated == nullptr) throw link_failure{"the exchange was deleted"};
  auto exchange = federated->definition;
  exchange.name = spec.route.source.exchange.value();
  source.request(control, find_exchange_method(exchange.name), {},
                 [&source, exchange] { declare_exchange_at(source, exchange); });

  const auto& upstream = spec.upstream;
  auto arguments = federation_purpose();
  if (upstream.expires) arguments.add("x-expires", field_value::of_long(*upstream.expires));
  if (upstream.message_ttl) arguments.add("x-message-ttl", field_value::of_long(*upstream.message_ttl));
  if (upstream.queue_type) arguments.add("x-queue-type", field_value::of_string(*upstream.queue_type));
  ensure_queue(source, queue.name, arguments, remember_in(source, queue));
}

void subscribe_to_exchange(link_client& source, const shovel_end& from, source_queue& queue) {
  source.request(control, method::queue_declare{.queue = "", .exclusive = true, .arguments = {}},
                 [&](const amqp091::any_method& reply) {
                   remember_in(source, queue)(reply);
                   source.request(
                       control,
                       method::queue_bind{
                           0, queue.name, from.exchange.value(), from.exchange_key.value_or(""), false, {}});
                 });
}

}  // namespace

void declare_source(link_client& source, const link_spec& spec, const topology& local, source_queue& queue) {
  const auto& from = spec.route.source;
  if (spec.kind == link_kind::federated_exchange) return declare_upstream(source, spec, local, queue);
  if (!from.queue) return subscribe_to_exchange(source, from, queue);
  if (from.is_predeclared) return inspect_source(source, queue);
  ensure_queue(source, queue.name, from.queue_arguments, remember_in(source, queue));
}

// A missing exchange is found before any message has left the source.
void declare_destination(link_client& destination, const link_spec& spec) {
  const auto& to = spec.route.destination;
  if (to.queue && !to.is_predeclared) ensure_queue(destination, *to.queue, to.queue_arguments, {});
  if (!to.exchange.value_or("").empty()) destination.request(control, find_exchange_method(*to.exchange));
}

void inspect_source(link_client& source, source_queue& queue, std::function<void()> if_missing) {
  source.request(control, find_queue_method(queue.name), remember_in(source, queue), std::move(if_missing));
}

binding_mirror::binding_counts binding_mirror::take_changes(const topology& local) {
  binding_counts changes;
  const auto count = [&](const std::string& key, field_table arguments, int change) {
    if (const auto one = binding_to_propagate(spec_, peers_, key, std::move(arguments)))
      changes[*one] += change;
  };
  const auto count_bindings = [&](const binding_set& these, const binding_set& except, int change) {
    these.for_each_unshared(except, [&](const std::string&, const binding_ptr& binding) {
      if (auto arguments = decode_arguments(binding->arguments))
        count(binding->routing_key, std::move(*arguments), change);
    });
  };
  const auto count_keys = [&](const auto& these, const auto& except, int change) {
    std::vector<std::string> keys;
    std::set_difference(these.begin(), these.end(), except.begin(), except.end(), std::back_inserter(keys));
    for (const auto& key : keys) count(key, {}, change);
  };

  const auto* const exchange = local.find_exchange(spec_.local_name());
  const auto before =
      std::exchange(local_bindings_, exchange != nullptr ? exchange->bindings : binding_set{});
  count_bindings(local_bindings_, before, 1);
  count_bindings(before, local_bindings_, -1);

  const auto change_count = local.live()->change_count();
  if (std::exchange(live_change_count_, change_count) == change_count) return changes;
  const auto keys_before = std::exchange(live_keys_, local.live()->binding_keys(spec_.local_name()));
  std::sort(live_keys_.begin(), live_keys_.end());
  count_keys(live_keys_, keys_before, 1);
  count_keys(keys_before, live_keys_, -1);
  return changes;
}

void binding_mirror::follow(const topology& local) {
  const auto known = std::exchange(version_, local.route_version());
  if (known == version_) return;
  auto changes = take_changes(local);
  if (known == 0) {
    bound_ = std::move(changes);
    // Bindings cannot be listed, and either exchange may have outdated ones. So both are replaced in turn, and at
    // any time one of them is complete.
    replace_exchange(" A", " B");
    return replace_exchange(" B", " A");
  }
  const auto to = spec_.source_queue(peers_.source) + " A";
  const auto& from = spec_.route.source.exchange.value();
  upstream_bindings unused;
  for (const auto& [one, change] : changes) {
    const auto [entry, is_new] = bound_.try_emplace(one, 0);
    entry->second += change;
    if (is_new)
      source_.request(control, method::exchange_bind{0, to, from, one.first, false, table_bytes(one.second)});
    if (entry->second == 0) unused.insert(one);
  }
  // Unbinding comes last, so a message that matches an old and a new binding always has a route.
  for (const auto& one : unused) {
    bound_.erase(one);
    source_.request(control, method::exchange_unbind{0, to, from, one.first, false, table_bytes(one.second)});
  }
}

void binding_mirror::replace_exchange(const char* old_suffix, const char* new_suffix) {
  const auto queue = spec_.source_queue(peers_.source);
  const auto name = queue + new_suffix;
  auto arguments = federation_purpose();
  arguments.add("x-max-hops", field_value::of_long(spec_.upstream.max_hops));
  arguments.add("x-downstream-name", field_value::of_string(spec_.cluster_name));
  arguments.add("x-downstream-vhost", field_value::of_string(spec_.vhost));
  declare_exchange_at(source_, {.name = name,
                                .type = exchange_type::federation_upstream,
                                .durable = true,
                                .auto_delete = true,
                                .internal = true,
                                .arguments = encoded_arguments(arguments)});
  source_.request(control, method::queue_bind{0, queue, name, "", false, {}});
  for (const auto& [one, count] : bound_)
    source_.request(control, method::exchange_bind{0, name, spec_.route.source.exchange.value(), one.first,
                                                   false, table_bytes(one.second)});
  source_.request(control, method::exchange_delete{0, queue + old_suffix});
}

}  // namespace posthorn::gateway

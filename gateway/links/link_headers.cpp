#include "gateway/links/link_headers.hpp"

#include <algorithm>

namespace posthorn::gateway {
namespace {

constexpr std::string_view received_from = "x-received-from", bound_from = "x-bound-from";

field_array hops_in(const field_table& table, std::string_view name) {
  const auto* const value = table.find(name);
  const auto* const list = value != nullptr ? as_array(*value) : nullptr;
  return list != nullptr ? *list : field_array{};
}

void prepend_hop(field_table& table, std::string_view name, field_table hop, field_array earlier) {
  earlier.insert(earlier.begin(), field_value::of_table(std::move(hop)));
  table.set(name, field_value::of_array(std::move(earlier)));
}

field_value field_of_hop(const field_value& hop, std::string_view name) {
  const auto* const table = as_table(hop);
  const auto* const value = table != nullptr ? table->find(name) : nullptr;
  return value != nullptr ? *value : field_value{};
}

bool hop_has(const field_value& hop, std::string_view name, std::string_view text) {
  return as_string(field_of_hop(hop, name)) == text;
}

void replace_properties(basic_properties& properties, const basic_properties& given) {
  const auto replace = [&](auto... member) {
    ((given.*member ? void(properties.*member = given.*member) : void()), ...);
  };
  using p = basic_properties;
  replace(&p::content_type, &p::content_encoding, &p::headers, &p::delivery_mode, &p::priority,
          &p::correlation_id, &p::reply_to, &p::expiration, &p::message_id, &p::timestamp, &p::type,
          &p::user_id, &p::app_id, &p::cluster_id);
}

field_table shovelled_header(const link_spec& spec, const link_peers& peers) {
  field_table out;
  const auto add = [&out](const char* name, const std::optional<std::string>& text) {
    if (text) out.add(name, field_value::of_string(*text));
  };
  const auto& route = spec.route;
  add("shovelled-by", spec.cluster_name);
  add("shovel-type", "dynamic");
  add("shovel-name", route.options.name);
  add("shovel-vhost", spec.vhost);
  add("src-uri", peers.source.shown());
  add("dest-uri", peers.destination.shown());
  add("src-queue", route.source.queue);
  add("src-address", route.source.address);
  add("src-exchange", route.source.exchange);
  add("src-exchange-key", route.source.exchange_key);
  add("dest-queue", route.destination.queue);
  add("dest-exchange", route.destination.exchange);
  add("dest-exchange-key", route.destination.exchange_key);
  return out;
}

// Returns how many more hops a binding with this history may make.
std::int64_t hops_left(const link_spec& spec, const link_peers& peers, const field_array& earlier) {
  if (earlier.empty()) return spec.upstream.max_hops;
  const bool comes_back = std::ranges::any_of(earlier, [&](const field_value& hop) {
    return hop_has(hop, "cluster-name", peers.source_cluster) && hop_has(hop, "vhost", peers.source.vhost);
  });
  const auto previous = as_integer(field_of_hop(earlier.front(), "hops")).value_or(0);
  return comes_back || previous <= 0 ? 0 : std::min<std::int64_t>(previous - 1, spec.upstream.max_hops);
}

}  // namespace

message_rewriter::message_rewriter(const link_spec& spec, link_peers peers)
    : spec_{spec},
      peers_{std::move(peers)},
      source_uri_{peers_.source.shown()},
      shovelled_{shovelled_header(spec, peers_)},
      replaces_properties_{spec.route.publish_properties != basic_properties{}},
      changes_properties_{replaces_properties_ || spec.kind != link_kind::shovel ||
                          spec.route.adds_forward_headers || spec.route.adds_timestamp_header} {}

parcel_message message_rewriter::rewrite(parcel_message message, std::int64_t date) {
  const auto& route = spec_.route;
  if (route.destination.address) return converter_.encode(message, date);
  if (route.source.address) message = converter_.decode(message, date);
  if (changes_properties_) {
    auto properties = decode_properties(message.properties).value();
    if (replaces_properties_) {
      replace_properties(properties, route.publish_properties);
      message.source.native = {};
    }
    auto headers = std::exchange(properties.headers, {}).value_or(field_table{});
    if (route.adds_forward_headers)
      prepend_hop(headers, "x-shovelled", shovelled_, hops_in(headers, "x-shovelled"));
    if (route.adds_timestamp_header) headers.set("x-shovelled-timestamp", field_value::of_long(date / 1000));
    if (spec_.kind != link_kind::shovel) {
      add_hop(message, headers);
      if (!spec_.upstream.trusts_user_id) properties.user_id.reset();
    }
    if (!headers.empty()) properties.headers = std::move(headers);
    properties_.clear();
    encode_properties(properties, properties_);
    message.properties = std::as_bytes(std::span{properties_});
  }
  const auto& to = route.destination;
  if (to.exchange) message.exchange = *to.exchange;
  if (to.exchange_key) message.routing_key = *to.exchange_key;
  if (to.queue && !keeps_routing_) {
    message.exchange = "";
    message.routing_key = *to.queue;
  }
  return message;
}

void message_rewriter::add_hop(const parcel_message& message, field_table& headers) const {
  auto earlier = hops_in(headers, received_from);
  field_table hop;
  hop.add("uri", field_value::of_string(source_uri_));
  hop.add(spec_.kind == link_kind::federated_queue ? "queue" : "exchange",
          field_value::of_string(spec_.local_name()));
  hop.add("redelivered", field_value::of_bool(message.redelivered));
  if (spec_.kind == link_kind::federated_exchange) {
    hop.add("cluster-name", field_value::of_string(peers_.source_cluster));
    hop.add("vhost", field_value::of_string(peers_.source.vhost));
    return prepend_hop(headers, received_from, std::move(hop), std::move(earlier));
  }
  if (!headers.contains("x-original-routing-key")) {
    headers.set("x-original-exchange", field_value::of_string(message.exchange));
    headers.set("x-original-routing-key", field_value::of_string(message.routing_key));
  }
  // A message may move between two queues any number of times, so each has only one entry.
  std::int64_t visits = 0;
  std::erase_if(earlier, [&](const field_value& one) {
    if (!hop_has(one, "uri", source_uri_) || !hop_has(one, "queue", spec_.local_name())) return false;
    visits = std::clamp<std::int64_t>(as_integer(field_of_hop(one, "visit-count")).value_or(0), 0, INT32_MAX);
    return true;
  });
  hop.add("visit-count", field_value::of_long(visits + 1));
  prepend_hop(headers, received_from, std::move(hop), std::move(earlier));
}

std::string encoded_arguments(const field_table& table) {
  std::string out;
  encode_table(table, out);
  return out.substr(sizeof(std::uint32_t));
}

std::optional<upstream_binding> binding_to_propagate(const link_spec& spec, const link_peers& peers,
                                                     const std::string& key, field_table arguments) {
  auto earlier = hops_in(arguments, bound_from);
  const auto hops = hops_left(spec, peers, earlier);
  if (hops == 0) return std::nullopt;
  prepend_hop(arguments, bound_from,
              {{"cluster-name", field_value::of_string(spec.cluster_name)},
               {"vhost", field_value::of_string(spec.vhost)},
               {"exchange", field_value::of_string(spec.vhost + ':' + spec.local_name() + " A")},
               {"hops", {'s', hops}}},
              std::move(earlier));
  return upstream_binding{key, encoded_arguments(arguments.sorted())};
}

upstream_bindings bindings_to_propagate(const link_spec& spec, const link_peers& peers,
                                        const topology& where) {
  upstream_bindings out;
  const auto add = [&](const std::string& key, field_table arguments) {
    if (auto one = binding_to_propagate(spec, peers, key, std::move(arguments))) out.insert(std::move(*one));
  };
  const auto* const exchange = where.find_exchange(spec.local_name());
  if (exchange == nullptr) return out;
  exchange->bindings.for_each([&](const std::string&, const binding_ptr& binding) {
    if (auto arguments = decode_arguments(binding->arguments))
      add(binding->routing_key, std::move(*arguments));
  });
  for (const auto& key : where.live()->binding_keys(spec.local_name())) add(key, {});
  return out;
}

}  // namespace posthorn::gateway

#include "broker/queues/topology/broker_events.hpp"

#include "access/event_exchanges.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/telemetry/node_events.hpp"
#include "mailbox/message/properties.hpp"

#include <initializer_list>
#include <optional>
#include <span>
#include <type_traits>
#include <utility>
#include <variant>

namespace posthorn {
namespace {

using text_field = std::pair<const char*, std::string_view>;

field_table texts(std::initializer_list<text_field> fields) {
  field_table out;
  for (const auto& [name, value] : fields) out.add(name, field_value::of_string(value));
  return out;
}

field_value table_value(const std::string& encoded) {
  auto table = decode_table(std::as_bytes(std::span{encoded}));
  return field_value::of_table(table ? std::move(*table) : field_table{});
}

// The routing key and the headers of an event.
struct told_event {
  std::string key;
  field_table about;
};

struct event_of_change {
  const std::string& vhost;

  told_event operator()(const queue_added& c) const { return of(*c.queue, "queue.created"); }
  told_event operator()(const queue_removed& c) const { return of(*c.queue, "queue.deleted"); }
  told_event operator()(const exchange_added& c) const { return of(c.exchange, "exchange.created"); }
  told_event operator()(const exchange_removed& c) const { return of(c.exchange, "exchange.deleted"); }
  told_event operator()(const binding_added& c) const { return of(*c.binding, "binding.created"); }
  told_event operator()(const binding_removed& c) const { return of(*c.binding, "binding.deleted"); }

private:
  [[nodiscard]] told_event of(const queue_definition& q, const char* key) const {
    auto about = texts({{"name", q.name}, {"vhost", vhost}});
    about.add("durable", field_value::of_bool(q.durable));
    about.add("auto_delete", field_value::of_bool(q.auto_delete));
    about.add("exclusive", field_value::of_bool(q.owner.has_value()));
    about.add("arguments", table_value(q.arguments));
    return {key, std::move(about)};
  }
  [[nodiscard]] told_event of(const exchange_definition& e, const char* key) const {
    auto about = texts({{"name", e.name}, {"vhost", vhost}, {"type", to_string(e.type)}});
    about.add("durable", field_value::of_bool(e.durable));
    about.add("auto_delete", field_value::of_bool(e.auto_delete));
    about.add("internal", field_value::of_bool(e.internal));
    about.add("arguments", table_value(e.arguments));
    return {key, std::move(about)};
  }
  [[nodiscard]] told_event of(const binding_definition& b, const char* key) const {
    auto about = texts({{"source_name", b.source},
                        {"source_kind", "exchange"},
                        {"destination_name", b.destination},
                        {"destination_kind", b.kind == destination_kind::queue ? "queue" : "exchange"},
                        {"routing_key", b.routing_key},
                        {"vhost", vhost}});
    about.add("arguments", table_value(b.arguments));
    return {key, std::move(about)};
  }
};

// Nothing: nobody is told of this command.
struct event_of_command {
  access_answer outcome;

  using answer = std::optional<told_event>;

  answer operator()(const put_user& c) const {
    const char* key = outcome == access_answer::created ? "user.created"
                      : c.password                      ? "user.password.changed"
                                                        : "user.tags.set";
    return told_event{key, texts({{"name", c.name}})};
  }
  answer operator()(const remove_user& c) const {
    return told_event{"user.deleted", texts({{"name", c.name}})};
  }
  answer operator()(const put_permissions& c) const {
    return told_event{"permission.created", texts({{"user", c.user},
                                                   {"vhost", c.vhost},
                                                   {"configure", c.given.configure},
                                                   {"write", c.given.write},
                                                   {"read", c.given.read}})};
  }
  answer operator()(const remove_permissions& c) const {
    return told_event{"permission.deleted", texts({{"user", c.user}, {"vhost", c.vhost}})};
  }
  answer operator()(const put_topic_permissions& c) const {
    return told_event{"topic.permission.created",
                      texts({{"user", c.user}, {"vhost", c.vhost}, {"exchange", c.exchange}})};
  }
  answer operator()(const remove_topic_permissions& c) const {
    return told_event{"topic.permission.deleted", texts({{"user", c.user}, {"vhost", c.vhost}})};
  }
  answer operator()(const put_vhost& c) const {
    if (outcome != access_answer::created) return std::nullopt;
    return told_event{"vhost.created", texts({{"name", c.name}})};
  }
  answer operator()(const forget_vhost& c) const {
    return told_event{"vhost.deleted", texts({{"name", c.name}})};
  }
  answer operator()(const put_policy& c) const {
    return told_event{"policy.set",
                      texts({{"name", c.value.name}, {"vhost", c.vhost}, {"pattern", c.value.names.text()}})};
  }
  answer operator()(const remove_policy& c) const {
    return told_event{"policy.cleared", texts({{"name", c.name}, {"vhost", c.vhost}})};
  }
  answer operator()(const put_vhost_limit& c) const {
    return told_event{c.value ? "vhost.limits.set" : "vhost.limits.cleared",
                      texts({{"name", c.vhost}, {"limit", c.name}})};
  }
  answer operator()(const put_user_limit& c) const {
    return told_event{c.value ? "user.limits.set" : "user.limits.cleared",
                      texts({{"name", c.user}, {"limit", c.name}})};
  }
  answer operator()(const put_parameter& c) const {
    return told_event{c.value ? "parameter.set" : "parameter.cleared",
                      texts({{"component", c.component}, {"name", c.name}, {"vhost", c.vhost.value_or("")}})};
  }
  // A virtual host that is being deleted is there until it is forgotten; the others are nobody's news.
  template <class Other>
  answer operator()(const Other&) const {
    return std::nullopt;
  }
};

}  // namespace

bool has_event_listeners(const node_context& node) {
  const auto vhost = node.actors_vhost.lock();
  if (!vhost || node.durable == nullptr) return false;
  const auto where = vhost->snapshot();
  const auto* const exchange = where->find_exchange(broker_event_exchange);
  return exchange != nullptr && !exchange->bindings.empty();
}

void tell_event(node_context& node, std::string_view key, field_table about) {
  const auto vhost = node.actors_vhost.lock();
  if (!vhost || node.durable == nullptr) return;
  const auto now = node.clock.date();
  about.add("timestamp_in_ms", field_value::of_long(now));
  basic_properties properties;
  properties.headers = std::move(about);
  properties.timestamp = static_cast<std::uint64_t>(now / 1000);
  std::string encoded;
  encode_properties(properties, encoded);
  const auto message =
      make_envelope(broker_event_exchange, key, std::as_bytes(std::span{encoded}), false, {});
  const auto where = vhost->snapshot();
  for (const auto& to : node.durable->route(*where, *message, {.chance = node.next_chance()})) {
    arrived one;  // nobody waits for a confirm
    one.unstored.push_back({message, {}, 0});
    to->post(std::move(one));
  }
}

void announce_alarm(node_context& node, std::string_view resource, bool is_raised) {
  keep_event(node, is_raised ? "alarm_raised" : "alarm_cleared", resource,
             is_raised ? "publishers are blocked: low on " + std::string{resource} : "");
  announce(node, is_raised ? "alarm.set" : "alarm.cleared", [&] { return texts({{"name", resource}}); });
}

void announce(node_context& node, const std::string& vhost, const topology::changes& changes) {
  if (changes.empty() || !has_event_listeners(node)) return;
  for (const auto& change : changes) {
    auto [key, about] = std::visit(event_of_change{vhost}, change);
    tell_event(node, key, std::move(about));
  }
}

void announce(node_context& node, const access_command& command, access_answer outcome) {
  if (!has_event_listeners(node)) return;
  if (auto told = std::visit(event_of_command{outcome}, command))
    tell_event(node, told->key, std::move(told->about));
}

}  // namespace posthorn

#include "broker/publishing/publish_path.hpp"

#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/queues/topology/scheduled_delivery.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "mailbox/queue/kept_letter.hpp"

#include <utility>

namespace posthorn {

namespace {

constexpr std::chrono::milliseconds alarm_poll_interval{50};

queue_ptr definition_of_actor(std::string_view name, std::shared_ptr<queue_port> port) {
  auto out = std::make_shared<queue_definition>();
  out->id = id_of_actor(name);  // as its bindings have it
  out->name = name;
  out->durable = out->of_actor = true;
  out->port = std::move(port);
  return out;
}

actor_directory::ports route_to_accepted(const turn_publisher& by, const envelope& message, passage with) {
  std::vector<queue_ptr> queues;
  with.is_first = true;
  if (const auto* const exchange = by.where.find_exchange(message.exchange()))
    by.where.route(*exchange, by.key, message.properties(), queues, with);
  actor_directory::ports out;
  for (const auto& queue : queues) {
    if (!queue->port || !(*by.accepts)(*queue)) continue;
    auto port = by.node.durable->port_for(*queue);
    out.push_back(port ? std::move(port) : port_of(*queue).shared_from_this());
  }
  return out;
}

void trace_in_turn(const turn_publisher& by, const envelope_ptr& message,
                   const actor_directory::ports& targets) {
  auto& node = by.node;
  if (node.flows.is_on() && !by.kind.empty())
    by.sent.flows.add_route(node.flows, by.where.vhost(), {flow_role::actor, std::string{by.kind}},
                            message->exchange(), targets);
  if (by.name.empty()) return;
  if (node.tracer.is_watching()) {
    by.sent.traces.emplace_back(
        [&node, message, targets, vhost = by.where.vhost(), name = std::string{by.name}] {
          node.tracer.on_published(vhost, *message, targets, name);
        });
  }
  if (by.vhost->is_traced)
    by.sent.traces.push_back(prepare_firehose_copy(node, *by.vhost, by.name, *message, targets));
}

}  // namespace

std::optional<publish_block> find_publish_block(broker& node, const vhost_port& vhost, quota_turn* turn) {
  if (node.alarms().is_any_raised()) {
    if (auto reason = node.alarms().reason(); !reason.empty())
      return publish_block{std::move(reason), alarm_poll_interval};
  }
  auto& quotas = *node.context().quotas;
  if (!quotas.is_in_use()) return std::nullopt;
  const auto wait = quotas.admit(*vhost.account, turn, 0, quota_registry::time{actor_status::now()});
  if (!wait) return std::nullopt;
  return publish_block{std::string{wait->text()}, wait->ask_again_after};
}

queue_ptr find_actor_mailbox(node_context& node, const vhost_port& vhost, std::string_view name) {
  if (node.actors_vhost.lock().get() != &vhost || is_internal_actor(name)) return nullptr;
  auto port = node.durable->find(name);
  return port ? definition_of_actor(name, std::move(port)) : nullptr;
}

std::shared_ptr<queue_port> receiving_port(node_context& node, const queue_definition& queue) {
  if (queue.of_actor && port_of(queue).is_forwarding_port()) {
    if (auto own = node.durable->port_for(queue)) return own;
  }
  return std::static_pointer_cast<queue_port>(queue.port);
}

std::optional<refusal> publish_path::route(const topology& where, const exchange_state& exchange,
                                           const envelope& message, std::string_view key,
                                           std::uint64_t chance, publish_route& out) {
  out.queues.clear();
  out.guarded.clear();
  const bool is_default = exchange.definition.name.empty(), is_program = kind_ == publisher_kind::program;
  if (is_default && key == kept_queue) [[unlikely]]
    return kept_queue_is_reserved();
  // A program's sends to actors are not traffic of the default exchange.
  if (!is_program || !is_default) out.figures = exchange.figures;
  if (is_scheduled(message.properties())) [[unlikely]] {
    out.guarded = find_guarded(node_, where, exchange.definition.name, key, message.properties());
    return route_scheduled(client_.vhost, out.queues);
  }
  std::vector<std::string_view> histories;
  where.route(exchange, key, message.properties(), out.queues,
              {.chance = chance, .histories = &histories, .is_first = is_program, .message = &message});
  for (const auto name : histories) passed_.push_back({std::string{name}, envelope_ptr{&message}});
  bool has_guarded = false;
  std::erase_if(out.queues, [&has_guarded](const queue_ptr& queue) {
    has_guarded |= may_be_guarded(*queue);
    return queue->port == nullptr;
  });
  if (is_default && out.queues.empty()) {
    route_to_actors(message, key, out.queues);
    if (!is_program && !out.queues.empty() && !is_name_of_client(key))
      out.guarded.push_back({std::string{key}});
  } else if (has_guarded && !is_program) [[unlikely]] {
    out.guarded = guarded_among(out.queues, exchange.definition.name);
  }
  return std::nullopt;
}

actor_directory::ports publish_path::route_in_turn(const turn_publisher& by, envelope_ptr& message) {
  auto& node = by.node;
  std::vector<std::string_view> histories;
  const passage with{.chance = node.next_chance(), .histories = &histories};
  auto targets = by.accepts == nullptr ? node.durable->route(by.where, *message, with)
                                       : route_to_accepted(by, *message, with);
  node.mark_fan_out(message, targets.size());
  if (by.is_recorded || !by.vhost) return targets;
  by.sent.note_passage(by.vhost, histories, message);
  // The exchange counts this publish even if the turn fails later.
  if (const auto* const exchange =
          message->exchange().empty() ? nullptr : by.where.find_exchange(message->exchange()))
    exchange->figures->add(node.now(), 1, targets.size(), targets.empty() ? 1 : 0);
  if (node.tracer.is_watching() || node.flows.is_on() || by.vhost->is_traced) [[unlikely]]
    trace_in_turn(by, message, targets);
  return targets;
}

void publish_path::route_to_actors(const envelope& message, std::string_view name,
                                   std::vector<queue_ptr>& out) {
  if (kind_ == publisher_kind::connection || !is_name_of_router(name)) {
    if (auto actor = find_actor_mailbox(node_, client_.vhost, name)) out.push_back(std::move(actor));
  } else if (node_.actors_vhost.lock().get() == &client_.vhost) {
    for (const auto& port : node_.durable->route_by_router(message))
      out.push_back(definition_of_actor(port->origin ? port->origin->name : port->described, port));
  }
}

void publish_path::mark(const envelope& message, const std::vector<queue_ptr>& queues, bool is_reply) {
  if (node_.tracer.is_watching())
    node_.tracer.on_published(client_.vhost.name(), message, queues, client_.connection, is_reply);
}

void publish_path::trace(const envelope& message, const std::vector<queue_ptr>& queues,
                         publish_details details) {
  if (!details.is_marked) mark(message, queues, details.is_reply);
  if (node_.flows.is_on()) flow().on_published(message.exchange(), queues);
  if (client_.is_traced()) copy_publish_to_firehose(client_, details.channel, message, queues);
}

void publish_path::count_unroutable(bool mandatory) {
  if (!exchange_) return;
  ++counts_.exchange_unwanted;
  node_.counters.unroutable->inc();
  if (kind_ != publisher_kind::program)
    node_.figures.add(mandatory ? node_event::returned : node_event::dropped);
}

void publish_path::flush_exchange() {
  if (counts_.exchange_in == 0) return;
  if (exchange_)
    exchange_->add(node_.now(), counts_.exchange_in, counts_.exchange_out, counts_.exchange_unwanted);
  counts_.received += std::exchange(counts_.exchange_in, 0);
  counts_.copies += std::exchange(counts_.exchange_out, 0);
  counts_.exchange_unwanted = 0;
}

std::uint64_t publish_path::flush_all() {
  if (!passed_.empty()) [[unlikely]]
    client_.vhost.post(remember{std::exchange(passed_, {})});
  flush_exchange();
  if (flow_) [[unlikely]]
    flow_->commit();
  if (node_.quotas->is_in_use()) [[unlikely]]
    node_.quotas->count(*client_.vhost.account, counts_.copies, counts_.size_sum);
  if (kind_ != publisher_kind::program) {
    auto& figures = node_.figures;
    figures.add(node_event::received, counts_.received);
    figures.add(node_event::received_with_confirm, counts_.with_confirm);
    figures.add(node_event::routed, counts_.copies);
    figures.size_sum.fetch_add(static_cast<std::int64_t>(counts_.size_sum), std::memory_order_relaxed);
    for (std::size_t i = 0; i < counts_.sizes.size(); ++i) {
      if (const auto more = counts_.sizes[i]; more != 0)
        figures.sizes[i].fetch_add(static_cast<std::int64_t>(more), std::memory_order_relaxed);
    }
  }
  return std::exchange(counts_, {}).received;
}

void publish_path::discard() noexcept {
  passed_.clear();
  counts_ = {};
}

client_flow& publish_path::flow() {
  if (!flow_)
    flow_ = std::make_unique<client_flow>(node_.flows, client_.vhost.name(), std::string{client_.flow_name});
  return *flow_;
}

}  // namespace posthorn

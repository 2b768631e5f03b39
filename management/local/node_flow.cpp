#include "management/local/node_flow.hpp"

#include "actors/supervisor.hpp"
#include "broker/broker.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/queues/working_port.hpp"
#include "broker/telemetry/client_flow.hpp"
#include "durable/actor_registry.hpp"
#include "durable/scheduler/shared_scheduler.hpp"
#include "durable/workers/dispatcher/worker_hub.hpp"
#include "gateway/core/client_report.hpp"
#include "mailbox/kafka/feed.hpp"
#include "mailbox/routing/topic_definition.hpp"
#include "management/views/flow_graph.hpp"
#include "management/views/group_progress.hpp"

#include <boost/unordered/unordered_flat_map.hpp>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <optional>
#include <utility>

namespace posthorn {
namespace {

std::int64_t flow_clock() {
  const auto now = std::chrono::steady_clock::now().time_since_epoch();
  return std::chrono::duration_cast<std::chrono::milliseconds>(now).count();
}

bool is_flow_fresh(const http::flow_sample* sample, std::int64_t age) {
  return sample != nullptr && age < (sample->is_starting ? 500 : sample->refresh_ms * 3 / 4);
}

std::uint64_t messages_in(const queue_port& port) {
  constexpr auto order = std::memory_order_relaxed;
  if (port.stream) return port.stream->lag_max.load(order);
  return port.ready.load(order) + port.held.load(order) + port.delayed.load(order) +
         port.dead_waiting.load(order);
}

// Returns false for a proxy, whose figures are reported by the node that runs the mailbox.
bool runs_here(const queue_port& port) { return !port.is_proxy() && (!port.is_replicated() || port.lead); }

}  // namespace

class node_flow::builder {
public:
  explicit builder(http::flow_graph& graph) : graph_{graph} {}

  std::size_t place_of(flow_role role, const std::string& vhost, const std::string& name) {
    const auto [place, is_new] = places_of(role, vhost).try_emplace(name, graph_.boxes.size());
    if (is_new) graph_.boxes.push_back({{role, vhost, name}});
    return place->second;
  }
  // The reference is valid until the next box is added.
  http::flow_box& box(flow_role role, const std::string& vhost, const std::string& name) {
    const auto place = place_of(role, vhost, name);
    return graph_.boxes[place];
  }
  void link(const std::string& vhost, const flow_end& from, const flow_end& to, double rate) {
    const http::flow_link added{place_of(from.role, vhost, from.name), place_of(to.role, vhost, to.name),
                                rate};
    const auto& target = graph_.boxes[added.to];
    graph_.links.push_back(added);
    // The meter remembers a worker for a while after it has disconnected.
    if (to.role == flow_role::worker && target.count == 0) graph_.links.back().rate = 0;
  }

  // Call this before anything else is added, because it draws the bindings of the queues that are known by then.
  void add_topology(const topology& where, std::int64_t now) {
    const auto& vhost = where.vhost();
    where.for_each_queue([this, &vhost, now](const queue_ptr& queue) {
      if (queue->of_actor || queue->is_hidden() || !queue->port) return;
      const working_port port{*queue};
      if (runs_here(*port)) add_mailbox(box(flow_role::queue, vhost, queue->name), *port, now);
      if (runs_here(*port) && queue->role == stream_role::partition) {
        const std::string topic{kafka::topic_of_partition(queue->name)};
        link(vhost, {flow_role::exchange, topic}, {flow_role::queue, queue->name}, 0);
      }
    });
    std::vector<const exchange_state*> topics;
    where.for_each_exchange([this, &vhost, &topics, now](const exchange_state& exchange) {
      const auto& name = exchange.definition.name;
      if (exchange.is_hidden() || (exchange.bindings.size() == 0 && !exchange.own_mailbox && !exchange.topic))
        return;
      if (exchange.topic) topics.push_back(&exchange);
      const auto place = place_of(flow_role::exchange, vhost, name);
      graph_.boxes[place].count = 1;
      if (exchange.delays && exchange.own_mailbox && exchange.own_mailbox->port) {
        const working_port port{*exchange.own_mailbox};
        if (runs_here(*port)) add_mailbox(graph_.boxes[place], *port, now);
      }
      const auto& queues = places_of(flow_role::queue, vhost);
      exchange.bindings.for_each([this, &queues, place](const std::string&, const binding_ptr& binding) {
        const auto queue = queues.find(binding->destination);
        if (binding->kind == destination_kind::queue && queue != queues.end())
          graph_.links.push_back({place, queue->second, 0});
      });
    });
    for (const auto* const topic : topics) add_topic(where, *topic);
  }

  // Call this last, because a rate or a consumer may add a partition of another node.
  void mark_partitions() {
    for (const auto& [place, count] : partition_counts_) {
      const auto& topic = graph_.boxes[place].key;
      const auto& queues = places_of(flow_role::queue, topic.vhost);
      for (std::int32_t index = 0; index < count; ++index) {
        const auto found = queues.find(kafka::partition_name(topic.name, index));
        if (found != queues.end()) graph_.boxes[found->second].part_of = place;
      }
    }
  }

  void add_consumer_group(const http::group_progress::entry& group) {
    link(group.vhost, {flow_role::topic, group.topic}, {flow_role::consumer_group, group.group}, group.rate);
    auto& to = box(flow_role::consumer_group, group.vhost, group.group);
    to.count = 1;
    to.consumers = group.member_count;
    to.waiting += group.lag;
    to.lag_ms = std::max(to.lag_ms, group.lag_ms);
  }

  // Call this before the rates are added.
  void add_worker(const workers::worker_info& worker) {
    auto& to = box(flow_role::worker, "/", worker.display_name());
    ++to.count;
    to.service = worker.manifest->service;
    for (const auto& kind : worker.manifest->kinds)
      link("/", {flow_role::actor, kind.name}, {flow_role::worker, worker.display_name()}, 0);
  }

  // A worker has the name of its supervised process by default, so the two share a box.
  void add_processes(const supervisor& root) {
    // The path exists only on a node that has run a process.
    (void)root.glance("/processes", SIZE_MAX, [this](const child_glance& process) {
      auto& to = box(flow_role::worker, "/", process.name);
      ++to.processes;
      if (process.state == child_state::backing_off || process.state == child_state::failed)
        ++to.processes_down;
    });
  }

  // A consumer is on the map even if it gets nothing; a publisher only while the meter has a rate for it.
  void add_client(const client_report& client) {
    const auto name = flow_name_of(client.properties, client.user);
    // A Kafka client has no channels, so only the meter knows what it does.
    const bool is_kafka = client.protocol == "Kafka";
    bool publishes = is_kafka,
         consumes = is_kafka && places_of(flow_role::consumer, client.vhost).contains(name);
    for (const auto& channel : client.channels) {
      publishes = publishes || channel.passed[static_cast<std::size_t>(node_total::publish)] != 0;
      consumes = consumes || !channel.consumers.empty();
      for (const auto& consumer : channel.consumers)
        link(client.vhost, {flow_role::queue, consumer.queue}, {flow_role::consumer, name}, 0);
    }
    if (consumes) ++box(flow_role::consumer, client.vhost, name).count;
    if (publishes && places_of(flow_role::publisher, client.vhost).contains(name))
      ++box(flow_role::publisher, client.vhost, name).count;
  }

private:
  using places = boost::unordered_flat_map<std::string, std::size_t>;

  places& places_of(flow_role role, const std::string& vhost) {
    return places_[vhost][static_cast<std::size_t>(role)];
  }

  void add_topic(const topology& where, const exchange_state& topic) {
    const auto& name = topic.definition.name;
    const auto place = place_of(flow_role::topic, where.vhost(), name);
    box(flow_role::exchange, where.vhost(), name).part_of = place;
    partition_counts_[place] = topic.topic->partition_count;
    graph_.boxes[place].count = 1;
    for (const auto& [destination, binding] : kafka::feeds_of(where, topic)) {
      const auto* const queue = where.find_queue(destination);
      const bool is_actor = queue == nullptr || (*queue)->of_actor;
      link(where.vhost(), {flow_role::topic, name}, flow_end::of_mailbox(destination, is_actor), 0);
    }
  }

  static void add_mailbox(http::flow_box& to, const queue_port& port, std::int64_t now) {
    to.count = 1;
    to.waiting = messages_in(port);
    to.consumers = port.consumers.load(std::memory_order_relaxed);
    to.is_stream = port.stream != nullptr;
    const auto* const stats = port.known_figures();
    if (stats == nullptr || port.stream) return;
    const auto rates = stats->rates(now);
    to.growth = rates[queue_event_count] + rates[queue_event_count + 1];
  }

  http::flow_graph& graph_;
  std::map<std::size_t, std::int32_t> partition_counts_;  // by the place of the topic
  std::map<std::string, std::array<places, http::flow_role_names.size()>>
      places_;  // by virtual host and role
};

std::shared_ptr<http::flow_sample> node_flow::recent() {
  const std::lock_guard guard{mutex_};
  return is_flow_fresh(last_.get(), flow_clock() - sampled_at_) ? last_ : nullptr;
}

std::shared_ptr<http::flow_sample> node_flow::sample(broker& running,
                                                     const std::vector<client_report>& clients) {
  const std::lock_guard guard{mutex_};
  const auto now = flow_clock();
  if (is_flow_fresh(last_.get(), now - sampled_at_)) return last_;
  auto& node = running.context();
  auto out = std::make_shared<http::flow_sample>();
  builder to{out->graph};
  for (const auto& vhost : running.vhosts()) to.add_topology(*vhost->snapshot(), node.now());
  out->groups = last_ ? last_->groups : std::make_shared<http::group_progress>();
  for (const auto& group : out->groups->read()) to.add_consumer_group(group);
  for (const auto& worker : node.actors->workers()->workers()) to.add_worker(worker.info);
  to.add_processes(running.tree());
  const auto reading = node.flows.read();
  for (const auto& [edge, rate] : reading.rates) to.link(edge.vhost, edge.from, edge.to, rate);
  for (const auto& client : clients) to.add_client(client);
  to.mark_partitions();
  if (reading.is_starting) trends_.clear();
  const auto awake = add_kinds(running, to, now - sampled_at_);
  out->is_starting = reading.is_starting;
  out->is_incomplete = reading.is_incomplete;
  // The work for a sample grows with these numbers, so a large node is sampled less often.
  const auto size = out->graph.boxes.size() + out->graph.links.size() + clients.size() + awake / 4;
  out->refresh_ms = std::clamp<std::int64_t>(static_cast<std::int64_t>(size / 2), 2000, 10'000);
  sampled_at_ = now;
  return last_ = std::move(out);
}

std::size_t node_flow::add_kinds(broker& running, builder& to, std::int64_t passed) {
  const auto& node = running.context();
  const auto vhost = node.actors_vhost.lock();
  if (!vhost) return 0;
  std::map<std::string, kind_trend, std::less<>> kinds;
  node.actors->each_kind([&kinds, &to, &vhost](const actor_kind& kind, const kind_stats& stats) {
    if (is_internal_actor(kind.name)) return;
    kinds[kind.name].failures = stats.failure_count();
    to.box(flow_role::actor, vhost->name(), kind.name).is_activity = kind.activity.run || kind.worker_queue;
  });
  std::size_t awake = 0;
  node.actors->each_awake([&kinds, &awake](std::string_view name, const queue_port& port) {
    ++awake;
    const auto waiting = messages_in(port);
    const auto kind = waiting == 0 ? kinds.end() : kinds.find(name.substr(0, name.find('/')));
    if (kind != kinds.end()) kind->second.waiting += waiting;
  });
  for (const auto& load : node.actors->scheduler().loads()) {
    if (const auto kind = kinds.find(load.kind); kind != kinds.end())
      kind->second.waiting += load.asleep.messages;
  }
  const auto seconds = static_cast<double>(std::max<std::int64_t>(passed, 1)) / 1000;
  const auto weight = std::exp(-seconds / 4);
  const auto average = [seconds, weight](double rate, std::uint64_t from, std::uint64_t until) {
    return rate * weight + (static_cast<double>(until) - static_cast<double>(from)) / seconds * (1 - weight);
  };
  const auto access = running.access();
  for (auto& [name, kind] : kinds) {
    if (const auto before = trends_.find(name); before != trends_.end()) {
      kind.growth = average(before->second.growth, before->second.waiting, kind.waiting);
      kind.failure_rate = average(before->second.failure_rate, before->second.failures, kind.failures);
    }
    auto& box = to.box(flow_role::actor, vhost->name(), name);
    box.count = 1;
    box.waiting = kind.waiting;
    box.growth = kind.growth;
    box.failures = kind.failure_rate;
    if (const auto* const service = access->service_of_kind(name)) {
      box.service = service->name;
      box.lacks_worker = !node.actors->workers()->has_workers(service->name, service->current);
    }
  }
  trends_ = std::move(kinds);
  return awake;
}

}  // namespace posthorn

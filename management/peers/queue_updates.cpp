#include "management/peers/queue_updates.hpp"

#include "broker/broker.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/queues/working_port.hpp"

#include <utility>

namespace posthorn::peers {
namespace {

// Their order is part of the protocol between nodes.
constexpr std::array port_gauges{&queue_port::ready,    &queue_port::held,           &queue_port::consumers,
                                 &queue_port::delayed,  &queue_port::dead_waiting,   &queue_port::ready_size,
                                 &queue_port::resident, &queue_port::active_consumer};
constexpr std::array stream_gauges{&stream_figures::segments, &stream_figures::first_offset,
                                   &stream_figures::next_offset, &stream_figures::lag_max};
static_assert(port_gauges.size() + stream_gauges.size() ==
              std::tuple_size_v<decltype(queue_reading::gauges)>);

queue_reading reading_of(const queue_port& port, const node_context& node, std::int64_t now) {
  queue_reading out;
  std::size_t index = 0;
  for (const auto gauge : port_gauges) out.gauges[index++] = port.*gauge;
  if (port.stream) {
    for (const auto gauge : stream_gauges) out.gauges[index++] = *port.stream.*gauge;
    out.lags = port.stream->lags();
  }
  if (const std::int64_t since = port.head_since; since != 0) out.head_since = node.clock.date_of(since);
  if (const auto* const figures = port.known_figures()) {
    out.head_timestamp = figures->head_timestamp;
    const auto numbers = figures->numbers();
    const auto rates = figures->rates(now);
    for (std::size_t i = 0; i < out.passed.size(); ++i) out.passed[i] = {numbers[i], rates[i]};
  }
  return out;
}

void show_in(queue_port& proxy, const queue_reading& told, const node_context& node) {
  std::size_t index = 0;
  for (const auto gauge : port_gauges) proxy.*gauge = told.gauges[index++];
  if (proxy.stream) {
    for (const auto gauge : stream_gauges) *proxy.stream.*gauge = told.gauges[index++];
    std::vector<stream_figures::reader> readers;
    readers.reserve(told.lags.size());
    for (const auto lag : told.lags) readers.push_back({lag});
    proxy.stream->set_readers(std::move(readers));
  }
  proxy.head_since = told.head_since == 0 ? 0 : node.clock.time_of(told.head_since);
  queue_stats::change::numbers numbers{};
  queue_stats::change::rates rates{};
  for (std::size_t i = 0; i < told.passed.size(); ++i) {
    numbers[i] = told.passed[i].value;
    rates[i] = told.passed[i].rate;
  }
  proxy.figures().mirror(numbers, rates);
  proxy.figures().head_timestamp = told.head_timestamp;
}

template <class Visit>
void each_queue_with_port(const broker& running, const Visit& visit) {
  for (const auto& vhost : running.vhosts()) {
    const auto where = vhost->snapshot();
    where->for_each_queue([&](const queue_ptr& queue) {
      if (!queue->of_actor && queue->port) visit(where->vhost(), *queue);
    });
  }
}

// Null: there is no such queue.
queue_ptr queue_named(const broker& running, const std::string& vhost, const std::string& name) {
  const auto port = running.find_vhost(vhost);
  const auto where = port ? port->snapshot() : nullptr;
  const auto* const found = where ? where->find_queue(name) : nullptr;
  return found == nullptr || (*found)->of_actor || !(*found)->port ? nullptr : *found;
}

}  // namespace

std::vector<queue_updates> queue_changes::since(std::uint64_t known_version, const broker& running) {
  const auto& node = running.context();
  const auto now = node.now();
  std::vector<queue_updates> out;
  ++version_;
  each_queue_with_port(running, [&](const std::string& vhost, const queue_definition& queue) {
    const working_port port{queue};
    if (port->is_proxy()) return;
    auto read = reading_of(*port, node, now);
    // The proxies of a replicated queue may still show what another leader has told.
    if (read == queue_reading{} && !port->is_replicated() && !entries_.contains(queue.id)) return;
    auto& its = entries_[queue.id];
    if (its.last != read || its.lead.lock() != port->lead) its = {std::move(read), port->lead, version_};
    its.seen_in = version_;
    if (its.changed_in > known_version) out.push_back({vhost, queue.name, queue.id, its.last});
  });
  std::erase_if(entries_, [this](const auto& each) { return each.second.seen_in != version_; });
  return out;
}

bool show_in_proxies(node_number from, const std::vector<queue_updates>& all, const broker& running) {
  bool knows_all = true;
  for (const auto& one : all) {
    const auto queue = queue_named(running, one.vhost, one.name);
    if (queue && queue->id == one.id && port_of(*queue).is_proxy() && port_of(*queue).home() == from) {
      show_in(port_of(*queue), one.now, running.context());
    } else {
      knows_all = false;
    }
  }
  return knows_all;
}

void clear_proxies(node_number home, const broker& running) {
  each_queue_with_port(running, [&](const std::string&, const queue_definition& queue) {
    auto& port = port_of(queue);
    if (port.is_proxy() && port.home().value_or(home) == home && port.known_figures() != nullptr)
      show_in(port, {}, running.context());
  });
}

void complete_consumers(client_report& client, const broker& running) {
  for (auto& channel : client.channels) {
    for (auto& consumer : channel.consumers) {
      const auto queue = queue_named(running, client.vhost, consumer.queue);
      if (!queue) continue;
      const working_port working{*queue};
      const auto& port = *working;
      const std::uint64_t only = port.active_consumer;
      consumer.is_active = only == 0 || only == consumer.id;
      consumer.has_more = (port.stream ? port.stream->lag_max : port.ready) != 0;
    }
  }
}

}  // namespace posthorn::peers

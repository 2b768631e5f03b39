#include "management/local/node_live.hpp"

#include "actors/event_bus.hpp"
#include "actors/supervisor.hpp"
#include "base/memory.hpp"
#include "broker/kafka/mailbox_call.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/telemetry/node_totals.hpp"
#include "broker/telemetry/problems.hpp"
#include "durable/actor_registry.hpp"
#include "durable/scheduler/sleeper.hpp"
#include "mailbox/routing/topics.hpp"
#include "management/local/node_status.hpp"
#include "net/http/query.hpp"

#include <algorithm>
#include <array>
#include <functional>
#include <tuple>
#include <utility>

namespace posthorn {
namespace {

// Actors that run and cannot get on. Those that were given up do not run, which their supervisors know.
constexpr std::array unable_kinds{problem_kind::unable, problem_kind::handler_stuck, problem_kind::failing,
                                  problem_kind::unknown_type, problem_kind::workflow_stopped};

std::uint32_t reason_id_of(const std::string& reason) {
  return static_cast<std::uint32_t>(std::hash<std::string>{}(kernel_of(reason)));
}

// Returns null unless this is the supervisor of a virtual host's queues on a member of a cluster.
std::shared_ptr<const topology> topology_with_outboxes(broker& running, std::string_view path) {
  if (running.context().others == nullptr || !path.ends_with("/queues")) return nullptr;
  const auto parts = http::path_segments(path);
  if (!parts || parts->size() != 3 || parts->front() != "vhosts") return nullptr;
  const auto vhost = running.find_vhost((*parts)[1]);
  return vhost ? vhost->snapshot() : nullptr;
}

bool is_queue_of_other_node(const node_context& node, const topology& where, const std::string& name) {
  const auto* const queue = where.find_queue(http::percent_decoded(name).value_or(name));
  return queue != nullptr && (*queue)->group == group_id{} && !node.is_home((*queue)->id);
}

http::live_topic led_part_of_topic(const supervisor& root, const topology& where,
                                   const exchange_state& topic) {
  http::live_topic out{where.vhost(), topic.definition.name};
  for (std::int32_t index = 0; index < topic.topic->partition_count; ++index) {
    const auto partition = kafka::find_partition(where, out.name, index);
    const auto port = partition ? leading_port(*partition) : nullptr;
    if (!port || !port->stream) continue;
    out.partitions.push_back("/vhosts/" + path_part(out.vhost) + "/queues/" + path_part(partition->name));
    out.records += port->stream->next_offset;
    out.lag += port->stream->lag_max;
    const auto actor = root.show(out.partitions.back());
    out.is_stopped = out.is_stopped || (actor && actor->state == child_state::failed);
  }
  return out;
}

}  // namespace

void node_live::attach(broker& running) {
  started_at_ = running.context().clock.date();
  broker_ = &running;
}

http::live_health node_live::health() const {
  http::live_health out;
  broker* const running = broker_;
  if (running == nullptr) return out;
  const auto numbers = running->numbers().now();
  const auto at = [&](node_total which) {
    return static_cast<std::uint64_t>(std::max<std::int64_t>(0, numbers[static_cast<std::size_t>(which)]));
  };
  out.published = at(node_total::publish);
  out.confirmed = at(node_total::confirm);
  out.delivered = at(node_total::deliver) + at(node_total::deliver_no_ack) + at(node_total::get) +
                  at(node_total::get_no_ack);
  out.acknowledged = at(node_total::ack);
  out.ready = at(node_total::ready);
  const auto& commits = *running->context().counters.commit_seconds;
  for (const auto& bucket : commits.buckets()) out.syncs += static_cast<std::uint64_t>(bucket.count.value());
  out.sync_time_us = commits.sum() * 1e6;
  for (const auto& vhost : running->vhosts()) out.queues += vhost->snapshot()->declared_queue_count();
  out.memory = own_memory();
  out.memory_limit = running->memory_high_watermark();
  out.disk_free = running->space().disk_free;
  out.durable = turn_totals_of(running->context());
  return out;
}

result<http::live_group> node_live::look(std::string_view path, std::size_t named_max,
                                         const std::function<void(const http::live_child&)>& visit) const {
  broker* const running = broker_;
  if (running == nullptr) return not_yet();
  http::live_child shown;  // one for all
  const auto queues = topology_with_outboxes(*running, path);
  const auto seen =
      running->tree().glance(path, queues ? SIZE_MAX : named_max, [&](const child_glance& child) {
        shown.slot = child.slot;
        shown.state = static_cast<std::uint8_t>(child.state);
        shown.is_supervisor = child.is_supervisor;
        shown.restarts = child.restarts;
        shown.failed_at = child.failed_at;
        shown.waiting = child.waiting;
        shown.handled = child.handled;
        shown.name = child.name;
        shown.is_outbox = queues && is_queue_of_other_node(running->context(), *queues, child.name);
        visit(shown);
      });
  if (!seen) return seen.error();
  http::live_group out;
  out.path = seen->path;
  out.strategy = to_string(seen->how);
  out.restarts_left = seen->restarts_left;
  out.restarts_of = seen->intensity.restarts;
  out.period = seen->intensity.period;
  out.slots = seen->slots;
  out.children = seen->children;
  return out;
}

namespace {

std::optional<http::live_failure> with_problem(const node_context& node, http::live_failure out) {
  const auto known = node.problems.find(unable_kinds, out.path);
  if (!known) return std::nullopt;
  out.reason = known->reason;
  out.first_at = known->since;
  out.last_at = known->last_at;
  out.count = known->count;
  out.reason_id = reason_id_of(out.reason);
  return out;
}

std::optional<http::live_failure> find_sleeping_failure(const node_context& node, std::string path) {
  const auto asleep = path.starts_with(actor_path_prefix)
                          ? node.actors->find_sleeper(actor_registry::name_of(path))
                          : nullptr;
  if (!asleep) return std::nullopt;
  http::live_failure out;
  out.path = std::move(path);
  out.kind = to_string(exit_kind::error);
  out.state = "asleep";
  if (asleep->cause == wait_cause::delayed)
    out.next_try_at = node.clock.date_of(static_cast<std::int64_t>(asleep->until));
  return with_problem(node, std::move(out));
}

}  // namespace

std::optional<http::live_failure> node_live::find_failure(std::string_view path) const {
  broker* const running = broker_;
  if (running == nullptr) return std::nullopt;
  const auto found = running->tree().show(path);
  if (!found) return find_sleeping_failure(running->context(), std::string{path});
  http::live_failure out;
  out.path = path;
  out.kind = to_string(found->last_failure ? found->last_failure->kind : exit_kind::error);
  out.slot = found->slot;
  out.state = to_string(found->state);
  out.next_try_at = found->next_try_at;
  if (path.starts_with(actor_registry::path_of(""))) {
    const auto& node = running->context();
    const auto awake = node.actors->find_awake(actor_registry::name_of(path));
    if (const auto next = awake ? awake->next_try_at.load() : 0; next != 0)
      out.next_try_at = node.clock.date_of(next);
  }
  out.restarts_left = found->restarts_left;
  const bool is_down = found->state == child_state::failed || found->state == child_state::backing_off;
  if (is_down) {
    if (found->last_failure) out.reason = found->last_failure->reason;
    out.count = found->restarts + 1;
    out.last_at = found->failed_at;
    out.reason_id = reason_id_of(out.reason);
    return out;
  }
  return with_problem(running->context(), std::move(out));
}

std::vector<std::string> node_live::list_unable() const {
  std::vector<std::string> out;
  broker* const running = broker_;
  if (running == nullptr) return out;
  for (const auto kind : unable_kinds) {
    for (auto& one : running->context().problems.of(kind)) out.push_back(std::move(one.path));
  }
  return out;
}

std::uint64_t node_live::unable_version() const {
  broker* const running = broker_;
  return running == nullptr ? 0 : running->context().problems.version();
}

std::vector<http::live_topic> node_live::list_topics() const {
  std::vector<http::live_topic> out;
  broker* const running = broker_;
  if (running == nullptr) return out;
  for (const auto& vhost : running->vhosts()) {
    const auto where = vhost->snapshot();
    where->for_each_exchange([&out, &where, running](const exchange_state& exchange) {
      if (!exchange.topic || exchange.is_hidden()) return;
      auto topic = led_part_of_topic(running->tree(), *where, exchange);
      if (!topic.partitions.empty()) out.push_back(std::move(topic));
    });
  }
  std::sort(out.begin(), out.end(), [](const auto& a, const auto& b) {
    return std::tie(a.vhost, a.name) < std::tie(b.vhost, b.name);
  });
  return out;
}

std::shared_ptr<void> node_live::follow(std::function<void(const std::string& path)> tell) {
  broker* const running = broker_;
  if (running == nullptr) return nullptr;
  return std::make_shared<subscription>(
      running->bus().subscribe({}, [tell = std::move(tell)](const event& e) { tell(e.path); }));
}

}  // namespace posthorn

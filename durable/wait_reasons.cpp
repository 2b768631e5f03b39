#include "durable/wait_reasons.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/replication.hpp"
#include "broker/queues/vhost.hpp"
#include "durable/actor_registry.hpp"
#include "durable/workers/dispatcher/worker_hub.hpp"
#include "persist/lmdb/disk_write.hpp"

namespace posthorn {

namespace {

std::string hanging_disk_reason(const node_context& node) {
  return "the disk of the node " + in_quotes(node.node_name) + " hangs";
}

}  // namespace

std::string outage_reason(const node_context& node) {
  const auto outage = node.outage.load();
  if (outage == node_context::outage_kind::none) return {};
  if (outage == node_context::outage_kind::disk_hangs) return hanging_disk_reason(node);
  return "the node " + in_quotes(node.node_name) + " reaches no majority of its cluster";
}

bool can_serve(const node_context& node, std::optional<node_number> home) {
  if (!home) return false;
  return *home == node.number ? !disk_write::find_hang() : node.others->is_up(*home);
}

wait_reasons::wait_reasons(const node_context& node, std::shared_ptr<vhost_port> vhost)
    : node_{node},
      vhost_{vhost ? std::move(vhost) : node.actors_vhost.lock()},
      has_actors_{vhost_ == node.actors_vhost.lock()} {}

wait_reasons::place wait_reasons::place_of(std::string_view receiver) const {
  if (node_.groups == nullptr) return {false, node_.number};
  const auto where = vhost_->snapshot();
  if (const auto* const queue = where->find_queue(receiver); queue != nullptr && !(*queue)->of_actor) {
    if ((*queue)->group == group_id{}) return {false, home_of((*queue)->id)};
    return {true, node_.groups->leader_of((*queue)->group)};
  }
  if (!has_actors_) return {false, node_.number};
  const auto home = node_.actors->home_of_kind(receiver);
  if (node_.actors->group_of(receiver) != group_id{}) return {true, home};
  return {false, home.value_or(node_.number)};
}

std::string wait_reasons::why_unreachable(std::string_view receiver) const {
  if (node_.stopping || !vhost_) return {};
  const auto at = place_of(receiver);
  if (can_serve(node_, at.home)) return {};
  if (at.home == node_.number) return hanging_disk_reason(node_);
  if (at.home && !at.is_replicated)
    return "its node " + in_quotes(node_.others->name_of(*at.home)) + " is down or unreachable";
  return with_wait_reason("its Raft group has no leader", outage_reason(node_));
}

std::string wait_reasons::of(std::string_view receiver) {
  auto reason = why_unreachable(receiver);
  return reason.empty() && has_actors_ && !node_.stopping ? missing_worker(receiver) : reason;
}

std::string wait_reasons::missing_worker(std::string_view actor) {
  if (is_name_of_router(actor)) {
    actor.remove_prefix(router_prefix.size());
  } else if (actor.find('/') == std::string_view::npos) {
    return {};
  }
  const auto access = node_.access->snapshot();
  const auto* const service = access->service_of_kind(kind_in_name(actor));
  if (service == nullptr) return {};
  const auto& hub = *node_.actors->workers();
  if (!hub.has_workers(service->name, service->current))
    return "release " + in_quotes(service->current) + " of the service " + in_quotes(service->name) +
           " has no worker";
  // Only a leader knows that tasks wait for another release or schema version.
  if (!worker_problems_) hub.find_problems(worker_problems_.emplace());
  for (const auto& one : *worker_problems_) {
    if (one.what == problem_kind::no_worker && one.path == "/workers/" + service->name) return one.reason;
  }
  return {};
}

}  // namespace posthorn

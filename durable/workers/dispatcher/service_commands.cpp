#include "durable/workers/dispatcher/service_commands.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/queues/vhost.hpp"
#include "durable/kinds/kind_table.hpp"
#include "durable/kinds/node_parts.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/kinds/worker_versions.hpp"
#include "durable/workers/dispatcher/worker_hub.hpp"
#include "mailbox/routing/queue_arguments.hpp"

namespace posthorn::workers {
namespace {

// The registry of actors follows each snapshot before the catalog answers.
void change_services(node_context& node, access_command command, command_outcome done) {
  node.access->post(
      access_request{std::move(command), [done = std::move(done)](const result<access_answer>& how) {
                       if (done) done(how ? result<void>{} : how.error());
                     }});
}

void warn_of_kept_shards(const node_context& node, const access_registry& access,
                         const stored_service& service, const service_manifest& next) {
  const auto& last = *service.releases.back().manifest;
  const auto* const placed = access.placement_of(last.kinds.front().name);
  if (placed == nullptr || service.find_release(next.release) != nullptr) return;
  if ((next.shards == last.shards || next.shards == placed->groups.size()) && next.replicas == last.replicas)
    return;
  node.log(node_context::severity::warning,
           "the service " + in_quotes(service.name) + " keeps its " + std::to_string(placed->groups.size()) +
               " shards and their replicas, because they are chosen when a service is created; "
               "`posthorn actors reshard` splits them");
}

// The catalog cannot see the kinds of this node's program, or its queues.
result<void> check_fits_node(const node_context& node, const kind_manifest& kind) {
  if (!kind.is_capnp) return {};
  if (const auto own = kinds_of(node).find_kind(kind.name); own && !own->served)
    return check_same_type(*own, kind);
  const auto vhost = kind.has_worker_queue ? node.actors_vhost.lock() : nullptr;
  if (!vhost) return {};
  const auto where = vhost->snapshot();
  const auto* const queue = where->find_queue(kind.name);
  if (queue == nullptr) return {};
  const auto arguments = decode_table(std::as_bytes(std::span{(*queue)->arguments}));
  if (arguments && rules_of(*arguments).dead_letter_routing_key == kind.name + "/0") return {};
  return refused(
      "the activity " + in_quotes(kind.name) +
      " needs a queue of its name, and one with other arguments exists: delete it, or rename the activity");
}

// A call that finds no queue is retried, and each worker that connects declares the queues again.
void declare_worker_queues(const node_context& node, const service_manifest& release) {
  const auto vhost = node.actors_vhost.lock();
  const auto declare = [&vhost](std::string name, const mailbox_rules& rules) {
    declare_queue command;
    command.name = std::move(name);
    command.durable = true;
    std::string table;
    encode_table(arguments_of(rules), table);
    command.arguments = table.substr(sizeof(std::uint32_t));
    vhost->post(topology_request{{}, 0, std::move(command)});
  };
  for (const auto& described : release.kinds) {
    const auto kind =
        vhost && described.has_worker_queue ? kinds_of(node).find_kind(described.name) : nullptr;
    if (!kind || !kind->worker_queue) continue;
    declare(kind->name, *kind->worker_queue);
    declare(kind->dead_letter_queue(), {});
  }
}

}  // namespace

void register_release(node_context& node, std::shared_ptr<const service_manifest> manifest,
                      command_outcome done) {
  // A manifest that was not parsed might make a record that no node can read.
  auto stored = parse_manifest(manifest_text(*manifest));
  if (!stored) return done(stored.error());
  for (const auto& kind : stored->kinds) {
    if (const auto fits = check_fits_node(node, kind); !fits) return done(fits);
  }
  put_release command{std::make_shared<const service_manifest>(std::move(*stored)), node.clock.date()};
  const auto access = node.access->snapshot();
  if (const auto* const service = access->find_service(manifest->service)) {
    warn_of_kept_shards(node, *access, *service, *manifest);
    const bool sees_all = worker_hub_of(node)->sees_all_workers();
    for (const auto& one : service->releases) {
      if (!sees_all || worker_hub_of(node)->has_workers(service->name, one.manifest->release))
        command.in_use.insert(one.manifest->release);
    }
  }
  change_services(node, std::move(command),
                  [&node, manifest = std::move(manifest), done = std::move(done)](const result<void>& how) {
                    if (how) declare_worker_queues(node, *manifest);
                    if (done) done(how);
                  });
}

void use_release(node_context& node, std::string service, std::string release, command_outcome done,
                 std::string fall_back_from, bool is_redeploy) {
  change_services(
      node, select_release{std::move(service), std::move(release), std::move(fall_back_from), is_redeploy},
      std::move(done));
}

void delete_service(node_context& node, std::string service, command_outcome done) {
  if (worker_hub_of(node)->has_workers(service, ""))
    return done(refused("the service " + in_quotes(service) + " has workers: stop them first"));
  if (!worker_hub_of(node)->sees_all_workers()) {
    return done(overloaded(
        "the service " + in_quotes(service) +
        " may have workers on a member that this node cannot reach: try again, or use another node"));
  }
  change_services(node, remove_service{std::move(service)}, std::move(done));
}

}  // namespace posthorn::workers

namespace posthorn {

result<void> check_worker_versions(const node_context& node, const std::string& kind) {
  const auto access = node.access->snapshot();
  const auto* const service = access->service_of_kind(kind);
  if (service == nullptr) return {};
  const auto& hub = worker_hub_of(node);
  const auto version = service->release_with(kind)->find_kind(kind)->version;
  for (const auto& one : service->releases) {
    const auto* const earlier = one.manifest->find_kind(kind);
    if (earlier == nullptr || earlier->version >= version) continue;
    if (!hub->sees_all_workers()) return overloaded("the workers of some nodes are unknown: try again");
    if (hub->has_workers(service->name, one.manifest->release))
      return refused("workers of the release '" + one.manifest->release +
                     "' are connected, and could not read the migrated states: stop them first");
  }
  return {};
}

}  // namespace posthorn

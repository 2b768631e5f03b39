#include "durable/workers/service_commands.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "durable/actor_registry.hpp"
#include "durable/workers/worker_hub.hpp"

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

}  // namespace

void register_release(node_context& node, std::shared_ptr<const service_manifest> manifest,
                      command_outcome done) {
  // A manifest that was not parsed might make a record that no node can read.
  auto stored = parse_manifest(manifest_text(*manifest));
  if (!stored) return done(stored.error());
  put_release command{std::make_shared<const service_manifest>(std::move(*stored)), node.clock.date()};
  const auto access = node.access->snapshot();
  if (const auto* const service = access->find_service(manifest->service)) {
    warn_of_kept_shards(node, *access, *service, *manifest);
    for (const auto& one : service->releases) {
      if (node.actors->workers()->has_workers(service->name, one.manifest->release))
        command.in_use.insert(one.manifest->release);
    }
  }
  change_services(node, std::move(command), std::move(done));
}

void use_release(node_context& node, std::string service, std::string release, command_outcome done,
                 std::string fall_back_from) {
  change_services(node, select_release{std::move(service), std::move(release), std::move(fall_back_from)},
                  std::move(done));
}

void delete_service(node_context& node, std::string service, command_outcome done) {
  if (node.actors->workers()->has_workers(service, ""))
    return done(refused("the service " + in_quotes(service) + " has workers: stop them first"));
  change_services(node, remove_service{std::move(service)}, std::move(done));
}

}  // namespace posthorn::workers

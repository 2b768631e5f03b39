#include "cluster/simulator/hosted_program.hpp"

#include "broker/interfaces/metadata_log.hpp"
#include "durable/actor_registry.hpp"
#include "durable/kinds/actor_owners.hpp"

namespace posthorn::cluster::simulated {

hosted_program::hosted_program(process& on) : on_{on}, client_{std::make_unique<client>(*on.node)} {
  if (make_kind_host != nullptr) host_ = make_kind_host(on.node->context());
}

// The client removes its mailbox from the registry, so the broker's crash would not release it.
hosted_program::~hosted_program() {
  auto& registry = *on_.node->context().actors;
  std::vector<std::string> names;
  registry.each_awake([&names](const std::string& name, const queue_port&) {
    if (is_name_of_client(name)) names.push_back(name);
  });
  std::vector<std::shared_ptr<queue_port>> ports;
  for (const auto& name : names) ports.push_back(registry.find_awake(name));
  client_.reset();
  for (const auto& port : ports) port->abandon();
}

void hosted_program::add(program_parts parts) {
  expects(!is_adding(), "a program adds one set of parts at a time");
  pending_ = std::move(parts);
  on_.wires->post([this] { poll(); });
}

void hosted_program::poll() {
  const auto is_done = add_pending();
  if (is_done && !*is_done) return on_.wires->after(lease_poll_interval, [this] { poll(); });
  if (!is_done) failure_ = is_done.error();
  pending_.reset();
}

result<bool> hosted_program::add_pending() {
  auto& node = on_.node->context();
  auto& [kinds, routers] = *pending_;
  if (host_) {
    if (auto taken = host_->take(kinds); !taken || !*taken) return taken;
  }
  if (!kinds.empty()) {
    if (auto done = finish_request(); !done || !*done) return done;
    if (!claim_pending_kinds() || !declare_worker_queues()) return false;
    if (auto added = node.actors->add(std::exchange(kinds, {})); !added) return added.error();
  }
  for (; !routers.empty(); routers.erase(routers.begin())) {
    const auto added = node.actors->routers().add(routers.front());
    if (added) continue;
    // A node that lags may not know the router's members yet.
    if (lease_of(node.schema) != lease_state::held) return false;
    return added.error();
  }
  return true;
}

// A request that fails for another reason than `refused` is repeated.
result<bool> hosted_program::finish_request() {
  if (!request_.valid()) return true;
  if (request_.wait_for(0s) != std::future_status::ready) return false;
  const auto how = request_.get();
  if (!how && how.error().code == errc::refused && lease_of(on_.node->context().schema) == lease_state::held)
    return how.error();
  return true;
}

// `actor_registry::add` blocks unless all kinds have an owner.
bool hosted_program::claim_pending_kinds() {
  const auto known = on_.node->access();
  claim_kinds claim{.kinds = {}, .home = on_.node->context().number};
  bool are_owned = true;
  for (const auto& kind : pending_->kinds) {
    claim.kinds.emplace(kind->name, kind->shards);
    are_owned = are_owned && known->home_of_kind(kind->name);
  }
  if (are_owned) return true;
  const auto answered = std::make_shared<std::promise<result<void>>>();
  request_ = answered->get_future();
  on_.node->administrate(std::move(claim), [answered](const result<access_answer>& how) {
    answered->set_value(how ? result<void>{} : result<void>{how.error()});
  });
  return false;
}

bool hosted_program::declare_worker_queues() {
  const auto queues = on_.node->context().actors_vhost.lock()->snapshot();
  for (const auto& kind : pending_->kinds) {
    if (!kind->worker_queue) continue;
    const bool has_calls = queues->find_queue(kind->name) != nullptr;
    if (has_calls && queues->find_queue(kind->dead_letter_queue()) != nullptr) continue;
    request_ = has_calls ? client_->declare_queue(kind->dead_letter_queue(), {})
                         : client_->declare_queue(kind->name, *kind->worker_queue);
    return false;
  }
  return true;
}

}  // namespace posthorn::cluster::simulated

#include "cluster/actors/hosted_children.hpp"

#include <exception>
#include <utility>

namespace posthorn::cluster {

result<void> hosted_children::offer(const std::string& name, fenced_starter start) {
  if (name.empty())
    return refused("a starter needs a name, which supervisors on other nodes use to request it");
  {
    const std::lock_guard guard{mutex_};
    if (!starters_.try_emplace(name, std::move(start)).second)
      return refused("this node offers a starter '" + name + "' already: choose another name");
    if (!host_) {
      auto& node = network_->node;
      host_ =
          supervisor::make(node.system, {.how = strategy::dynamic}, {}, node.on_supervision_event).value();
      child_definition all;
      all.spec.name = "guests";
      all.spec.restart = restart_kind::transient;
      all.as_supervisor = host_;
      root_.add(std::move(all));
    }
  }
  network_->post([this] {
    for (auto& [which, one] : guests_) start_if_offered(which, one);
  });
  return {};
}

actor_starter hosted_children::starter(const std::string& name, std::uint64_t fence) const {
  const std::lock_guard guard{mutex_};
  const auto found = starters_.find(name);
  if (found == starters_.end()) return nullptr;
  return [start = found->second, fence](caf::actor_system& system) { return start(system, fence); };
}

void hosted_children::shut_down() {
  if (!host_) return;
  host_->shut_down();
  // A guest that does not end in time is killed, which takes until its handler returns.
  while (!host_->wait_until_finished(supervised_group::wait_max)) {
  }
  const std::lock_guard guard{mutex_};
  host_.reset();
  starters_.clear();
}

void hosted_children::on_start(actor_session& from, std::uint64_t id,
                               wire::PlainFrame::StartChild::Reader order) {
  const key which{from.shared_from_this(), id};
  const auto path = from.name() + ":" + text_of(order.getPath());
  auto& one = guests_[which] = {path_part(path), text_of(order.getStarter())};
  start_if_offered(which, one);
  if (one.awaited.empty()) return;
  network_->node.log(
      node_context::severity::info,
      "actor " + path + " starts here when this program offers a starter '" + one.awaited + "'");
}

void hosted_children::start_if_offered(const key& which, guest& one) {
  auto offered = starter(one.awaited);
  if (!offered) return;
  one.awaited.clear();
  run(one.name, std::move(offered), [this, which](const caf::actor& running, const std::string& why_not) {
    on_started(which, running, why_not);
  });
}

void hosted_children::run(const std::string& name, actor_starter start_once,
                          std::function<void(const caf::actor&, const std::string&)> on_started) {
  child_definition child;
  child.spec.name = name;
  child.spec.restart = restart_kind::temporary;
  child.start = [this, tell = std::move(on_started),
                 once = std::make_shared<actor_starter>(std::move(start_once))]() -> caf::actor {
    // An operator's restart only ends it.
    const auto start = std::exchange(*once, nullptr);
    if (!start) return nullptr;
    caf::actor running;
    std::string why_not = "its starter returned no actor";
    try {
      running = start(network_->node.system);
    } catch (const std::exception& thrown) {
      why_not = thrown.what();
    } catch (...) {
      why_not = "an exception that is not a std::exception was thrown";
    }
    network_->post([tell, running, why_not] { tell(running, why_not); });
    return running;
  };
  // It waits for the end of a predecessor that has its name.
  host_->add(std::move(child));
}

void hosted_children::on_started(const key& which, const caf::actor& running, const std::string& why_not) {
  auto& to = *which.first;
  const auto found = guests_.find(which);
  if (found == guests_.end()) {
    if (running) caf::anon_send_exit(running, caf::exit_reason::kill);
    return;
  }
  if (!running) return on_stop(to, which.second, caf::make_error(caf::sec::runtime_error, why_not));
  found->second.running = running;
  to.send(which.second, [&](auto out) { out.setChildStarted(to.lend(running)); });
  running->attach_functor(
      [this, which, way = network_] { way->post([this, which] { guests_.erase(which); }); });
}

void hosted_children::on_stop(actor_session& from, std::uint64_t id, const caf::error& reason) {
  const auto found = guests_.find({from.shared_from_this(), id});
  if (found == guests_.end()) return;
  if (const auto& running = found->second.running)
    return caf::anon_send(running, caf::exit_msg{running.address(), reason});
  guests_.erase(found);
  from.send(id, [&reason](auto out) { write_exit_reason(reason, out.initChildNotStarted()); });
}

void hosted_children::on_down(const actor_session& with) {
  for (auto next = guests_.begin(); next != guests_.end();) {
    const auto one = next++;
    if (one->first.first.get() != &with) continue;
    if (one->second.running) host_->remove(one->second.name);
    guests_.erase(one);
  }
}

}  // namespace posthorn::cluster

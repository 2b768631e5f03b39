#include "cluster/actors/singleton_host.hpp"

#include "access/group_record.hpp"
#include "broker/interfaces/catalog_port.hpp"

namespace posthorn::cluster {

void singleton_host::on_want(order from, const std::string& name) {
  auto& one = all_[name];
  one.orders.insert(from);
  if (one.running) tell_running(one, from);
  look_at(name, one);
}

void singleton_host::on_drop(order from) {
  for (auto& [name, one] : all_) one.orders.erase(from);
  look();
}

void singleton_host::on_down(const actor_session& with) {
  for (auto& [name, one] : all_)
    std::erase_if(one.orders, [&with](const order& its) { return its.first == &with; });
  look();
}

void singleton_host::on_lease(group_id group) {
  if (all_.empty()) return;
  const auto access = network_->node.access->snapshot();
  const auto* const record = access->find_group(group);
  if (record == nullptr || !record->service.starts_with(singleton_prefix)) return;
  if (const auto found = all_.find(record->service.substr(singleton_prefix.size())); found != all_.end())
    look_at(found->first, found->second);
}

void singleton_host::on_lead_ended(group_id group) {
  epochs_.erase(group);
  look();
}

void singleton_host::look() {
  for (auto& [name, one] : all_) look_at(name, one);
}

void singleton_host::look_at(const std::string& name, entry& one) {
  if (!one.is_announced) {
    if (!guests_.starter(name)) return;
    one.is_announced = true;
    told_.on_candidate(kind_of_singleton(name));
  }
  const auto access = network_->node.access->snapshot();
  const auto* const group = access->find_group(access->group_of_kind(kind_of_singleton(name)));
  const auto epoch = group != nullptr ? epochs_.find(group->id) : epochs_.end();
  // A singleton is killed when its lease expires.
  if (epoch != epochs_.end()) groups_.keep_leases();
  const auto now = network_->way.now();
  const auto lease_end = epoch != epochs_.end() ? groups_.lease_end(group->id) : now;
  // A recovered group starts a new log.
  const auto fence = now < lease_end ? std::uint64_t{group->ancestors.size()} << 40U | epoch->second : 0;
  if (one.run != 0 && (fence != one.fence || one.orders.empty())) {
    // Without a lease, its successor may start at once.
    if (one.running && fence != one.fence) caf::anon_send_exit(one.running, caf::exit_reason::kill);
    guests_.remove(kind_of_singleton(name));
    one.run = 0;
    one.running = nullptr;
  }
  if (fence == 0 || one.orders.empty()) return;
  if (one.run == 0) start(name, one, fence);
  if (std::exchange(one.is_armed, true)) return;
  network_->way.after(lease_end - now, [this, name] {
    const auto found = all_.find(name);
    if (found == all_.end()) return;
    found->second.is_armed = false;
    look_at(name, found->second);
  });
}

void singleton_host::start(const std::string& name, entry& one, std::uint64_t fence) {
  one.run = network_->next_id();
  one.fence = fence;
  guests_.run(kind_of_singleton(name), guests_.starter(name, fence),
              [this, name, run = one.run](const caf::actor& running, const std::string& why_not) {
                on_started(name, run, running, why_not);
              });
}

void singleton_host::on_started(const std::string& name, std::uint64_t run, const caf::actor& running,
                                const std::string& why_not) {
  const auto found = all_.find(name);
  if (found == all_.end() || found->second.run != run) {
    if (running) caf::anon_send_exit(running, caf::exit_reason::kill);
    return;
  }
  if (!running) return on_ended(name, run, caf::make_error(caf::sec::runtime_error, why_not));
  auto& one = found->second;
  one.running = running;
  network_->node.log(
      node_context::severity::info,
      "the singleton '" + name + "' runs here, with the fencing number " + std::to_string(one.fence));
  for (const auto& to : one.orders) tell_running(one, to);
  running->attach_functor([this, name, run, way = network_](const caf::error& reason) {
    way->post([this, name, run, reason] { on_ended(name, run, reason); });
  });
}

// Each supervisor decides by its own rules whether to order it again.
void singleton_host::on_ended(const std::string& name, std::uint64_t run, const caf::error& reason) {
  const auto found = all_.find(name);
  if (found == all_.end() || found->second.run != run) return;
  found->second.run = 0;
  found->second.running = nullptr;
  for (const auto& [session, id] : std::exchange(found->second.orders, {})) {
    if (session == nullptr) {
      told_.on_ended(id, reason);
    } else {
      session->send(id, [&reason](auto out) { write_exit_reason(reason, out.initSingletonEnded()); });
    }
  }
}

void singleton_host::tell_running(const entry& one, order to) const {
  if (to.first == nullptr) return told_.on_runs(to.second, one.running, one.fence);
  to.first->send(to.second, [&](auto out) {
    auto runs = out.initSingletonRuns();
    runs.setActor(to.first->lend(one.running));
    runs.setFence(one.fence);
  });
}

}  // namespace posthorn::cluster

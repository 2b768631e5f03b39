#include "durable/workers/dispatcher/release_table.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::workers {

void release_table::set_services(const service_map& stored) {
  for (const auto& [name, one] : stored) update(services_[name], one);
  for (auto& [name, service] : services_) {
    if (!stored.contains(name)) update(service, {});
  }
  std::erase_if(services_,
                [](const auto& one) { return one.second.releases.empty() && one.second.watches.empty(); });
  find_next_due();
}

void release_table::update(service_state& service, const stored_service& stored) {
  service.stored.clear();
  for (const auto& one : stored.releases) {
    service.stored.push_back(one.manifest->release);
    service.releases.try_emplace(one.manifest->release, release_state{.absent_since = out_.now});
  }
  std::erase_if(service.releases, [this, &service](const auto& one) {
    const auto& [name, release] = one;
    const bool is_newly_retired =
        !release.had_workers && !release.is_awaited && out_.now < release.absent_since + absence_max;
    return release.workers == 0 && release.draining == 0 && !is_newly_retired &&
           std::count(service.stored.begin(), service.stored.end(), name) == 0;
  });
  if (std::exchange(service.current, stored.current) == stored.current) return;
  service.current_since = out_.now;
  service.has_drained = false;
  advance_generation(service);
}

void release_table::add_worker(const worker_offer& which, bool is_local) {
  auto& service = services_[which.service];
  auto& release = service.releases[which.release];
  ++release.workers;
  if (is_local) release.local_starts.insert(which.started_at);
  release.is_awaited = false;
  release.had_workers = true;
  advance_generation(service);
  find_next_due();
}

void release_table::remove_worker(const worker_offer& which, bool is_local) {
  auto& service = services_.at(which.service);
  auto& release = service.releases.at(which.release);
  expects(release.workers > 0, "a worker leaves its release once");
  if (is_local) release.local_starts.erase(release.local_starts.find(which.started_at));
  if (!is_local && !which.is_draining) release.has_lost_remote = true;
  if (--release.workers == 0) {
    release.absent_since = out_.now;
    release.is_awaited = !which.is_draining || release.has_lost_remote;
    release.awaited_for = which.is_draining ? 0 : absence_max;
    if (which.release == service.current) service.has_drained = which.is_draining;
  }
  find_next_due();
}

void release_table::begin_drain(const worker_offer& which) {
  ++services_[which.service].releases[which.release].draining;
  find_next_due();
}

void release_table::end_drain(const worker_offer& which) {
  auto& release = services_.at(which.service).releases.at(which.release);
  expects(release.draining > 0, "a drain ends once");
  --release.draining;
  find_next_due();
}

void release_table::on_peer_up(node_number peer) {
  // The offers of its workers are still on their way.
  postponed_until_ = out_.now + fallback_pause;
  for (const auto& [name, service] : services_) {
    for (const auto& [release, state] : service.releases) {
      if (state.workers > 0 || state.is_awaited) continue;
      out_.send(peer, {.verb = hub_verb::retired,
                       .content = {.head = {{"t", "retired"}, {"service", name}, {"release", release}}}});
    }
  }
  find_next_due();
}

void release_table::on_retired(const item& which) {
  const fields given{which};
  // A node that is catching up hears this before its metadata has the release.
  auto& release =
      services_[std::string{given.text("service")}]
          .releases.try_emplace(std::string{given.text("release")}, release_state{.absent_since = out_.now})
          .first->second;
  if (!release.had_workers) release.is_awaited = false;
  find_next_due();
}

bool release_table::on_time(bool sees_all_workers) {
  if (out_.now < next_due_) return false;
  if (!sees_all_workers) {
    next_due_ = postponed_until_ = out_.now + fallback_pause;
    return false;
  }
  bool has_changed = false, falls_back = false;
  for (auto& [name, service] : services_) {
    for (auto& [release, state] : service.releases) {
      if (!state.is_awaited || out_.now < state.absent_since + state.awaited_for) continue;
      state.is_awaited = false;
      has_changed = true;
    }
    if (out_.now < fallback_time(service)) continue;
    const auto* const redeployed = redeployed_of(service);
    out_.deferrable.fallbacks.push_back({name, service.current,
                                         redeployed != nullptr ? *redeployed : *fallback_of(service),
                                         redeployed != nullptr});
    falls_back = true;
  }
  if (falls_back) no_fallback_before_ = out_.now + fallback_pause;
  find_next_due();
  return has_changed;
}

// Returns the newest release with workers, or null.
const std::string* release_table::fallback_of(const service_state& service) {
  for (auto name = service.stored.rbegin(); name != service.stored.rend(); ++name) {
    if (service.releases.at(*name).workers > 0) return &*name;
  }
  return nullptr;
}

// Returns the release of this node's youngest worker if rule 3 applies to it, otherwise null.
const std::string* release_table::redeployed_of(const service_state& service) {
  if (!service.has_drained || service.releases.at(service.current).draining > 0) return nullptr;
  const std::string* youngest = nullptr;
  auto latest = service.current_since;
  for (const auto& name : service.stored) {
    const auto& starts = service.releases.at(name).local_starts;
    if (starts.empty() || *starts.rbegin() <= latest) continue;
    latest = *starts.rbegin();
    youngest = &name;
  }
  return youngest;
}

std::int64_t release_table::fallback_time(const service_state& service) const {
  const auto current = service.releases.find(service.current);
  if (current == service.releases.end() || current->second.workers > 0 || fallback_of(service) == nullptr)
    return never_due;
  if (redeployed_of(service) != nullptr) return no_fallback_before_;
  // The nodes of the workers propose first. The others follow, in case those lack a link.
  const auto delay = service.releases.at(*fallback_of(service)).local_starts.empty() ? fallback_pause : 0;
  return std::max(std::max(current->second.absent_since, service.current_since) + absence_max + delay,
                  no_fallback_before_);
}

void release_table::find_next_due() {
  next_due_ = never_due;
  for (const auto& [name, service] : services_) {
    next_due_ = std::min(next_due_, fallback_time(service));
    for (const auto& [release, state] : service.releases) {
      if (state.is_awaited) next_due_ = std::min(next_due_, state.absent_since + state.awaited_for);
    }
  }
  next_due_ = std::max(next_due_, postponed_until_);
}

std::string_view release_table::choose(std::string_view service, std::string_view wanted) const {
  const auto found = services_.find(service);
  if (found == services_.end()) return {};
  const auto release = found->second.releases.find(wanted);
  const bool stays =
      release != found->second.releases.end() && (release->second.workers > 0 || release->second.is_awaited);
  return stays ? release->first : found->second.current;
}

std::uint64_t release_table::generation(std::string_view service) const {
  const auto found = services_.find(service);
  return found == services_.end() ? 0 : found->second.generation;
}

void release_table::watch(grant_id grant, const std::string& service, std::uint64_t seen,
                          std::shared_ptr<task_owner> owner) {
  if (generation(service) != seen) {
    out_.notify(owner, {task_event::type::workers_changed, grant});
    return out_.prompt.dropped.push_back(std::move(owner));
  }
  auto& watched = services_[service];
  watched.watches.emplace(grant, std::move(owner));
  watched_.emplace(grant, &watched);
}

void release_table::end_watch(grant_id grant) {
  const auto found = watched_.extract(grant);
  if (found) out_.prompt.dropped.push_back(std::move(found.mapped()->watches.extract(grant).mapped()));
}

void release_table::advance_generation(service_state& service) {
  service.generation = ++last_generation_;
  for (auto& [grant, owner] : std::exchange(service.watches, {})) {
    watched_.erase(grant);
    out_.notify(owner, {task_event::type::workers_changed, grant});
    out_.prompt.dropped.push_back(std::move(owner));
  }
}

}  // namespace posthorn::workers

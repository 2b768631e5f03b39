// The workers that a leader knows, and its choice among them.
#include <algorithm>
#include <utility>

#include "base/secret.hpp"
#include "durable/workers/dispatcher/dispatcher.hpp"

namespace posthorn::workers {

void dispatcher::on_offer(node_number from, worker_id id, worker_offer offer) {
  const auto [at, is_new] = workers_.try_emplace(id, worker{id, from});
  auto& which = at->second;
  const bool was_serving = !is_new && !which.offer.is_draining;
  which.offer = std::move(offer);
  if (!was_serving && !which.offer.is_draining) releases_.add_worker(which.offer, from == out_.self);
  if ((is_new || was_serving) && which.offer.is_draining) releases_.begin_drain(which.offer);
  if (was_serving && which.offer.is_draining) {
    releases_.remove_worker(which.offer, from == out_.self);
    withdraw_from(which, false);
  }
  for (auto& [key, one] : channels_) {
    if (is_new) add_candidate(one, std::get<0>(key), std::get<1>(key), which);
    mark_dirty(one);
  }
}

void dispatcher::remove_worker(worker& gone) {
  const auto id = gone.id;
  if (gone.offer.is_draining) {
    releases_.end_drain(gone.offer);
  } else {
    releases_.remove_worker(gone.offer, gone.node == out_.self);
  }
  withdraw_from(gone, true);
  for (auto& [key, one] : channels_) one.candidates.erase(id);
  workers_.erase(id);
}

void dispatcher::withdraw_from(worker& leaving, bool is_gone) {
  for (auto next = leaving.claims.begin(); next != leaving.claims.end();) {
    const auto [ticket, which] = *next++;
    if (is_gone && which->is == task::phase::started) {
      conclude(*which, task_event::type::interrupted);
    } else if (is_gone || which->is < task::phase::started) {
      release_claim(*which, ticket);
    }
  }
}

void dispatcher::on_node_lost(node_number node) {
  for (auto next = workers_.begin(); next != workers_.end();) {
    auto& one = (next++)->second;
    if (one.node == node) remove_worker(one);
  }
}

void dispatcher::on_releases_changed() {
  std::erase_if(channels_,
                [](const auto& one) { return one.second.task_count == 0 && !one.second.is_dirty; });
  for (auto& [key, one] : channels_) {
    std::erase_if(one.backlogs, [](const auto& entry) { return entry.second.count == 0; });
    mark_dirty(one);
  }
}

dispatcher::channel& dispatcher::channel_of(const task_spec& spec) {
  const auto key = std::tie(spec.service, spec.kind, spec.in, spec.isolated);
  if (const auto found = channels_.find(key); found != channels_.end()) return found->second;
  auto& added = channels_[key];
  for (auto& [id, one] : workers_) add_candidate(added, spec.service, spec.kind, one);
  return added;
}

void dispatcher::add_candidate(channel& to, std::string_view service, std::string_view kind, worker& which) {
  if (which.offer.service != service) return;
  for (std::uint32_t index = 0; index < which.offer.kinds.size(); ++index) {
    if (which.offer.kinds[index].name == kind) to.candidates.emplace(which.id, candidate{&which, index});
  }
}

void dispatcher::mark_dirty(channel& which) {
  if (!std::exchange(which.is_dirty, true)) dirty_.push_back(&which);
}

void dispatcher::send_claims() {
  while (!dirty_.empty()) {
    auto& next = *dirty_.back();
    if (send_next_claim(next)) continue;
    next.is_dirty = false;
    dirty_.pop_back();
  }
}

// Returns false if no queued task of the channel can claim now.
bool dispatcher::send_next_claim(channel& from) {
  task* first = nullptr;
  candidate* chosen = nullptr;
  for (const auto& [key, one] : from.backlogs) {
    if (one.queued.empty()) continue;
    auto* const head = one.queued.begin()->second;
    auto* const best = first == nullptr || head->rank < first->rank ? choose(*head) : nullptr;
    if (best == nullptr) continue;
    first = head;
    chosen = best;
  }
  if (first == nullptr) return false;
  if (!check_lease(*first)) return true;
  enter(*first, task::phase::asking);
  chosen->last_ticket = ++last_ticket_;
  ++chosen->claims[unanswered];
  chosen->at->claims.emplace(last_ticket_, first);
  first->claims.push_back({chosen, last_ticket_});
  auto& added = first->claims.back();
  added.is_direct =
      chosen->at->node != out_.self && pool_.claim_directly(message_of(*first, added, hub_verb::claim));
  if (!added.is_direct) send(*first, added, hub_verb::claim);
  return true;
}

// A worker that seems full still gets one claim, which holds this leader's place in its line.
dispatcher::candidate* dispatcher::choose(const task& which) const {
  const auto& spec = which.spec;
  const auto release = releases_.choose(spec.service, spec.release);
  candidate* best = nullptr;
  std::tuple<bool, bool, bool, std::size_t, std::uint64_t> best_order;
  for (auto& [id, one] : which.in->candidates) {
    if (one.claims[busy] > 0 || !suits(one, release, spec.version_min)) continue;
    const auto load = one.claims[unanswered] + one.claims[running];
    const bool is_full =
        load >= (spec.isolated == isolation::none ? one.at->offer.tasks_max[index_of(spec.in)] : 1);
    if (is_full && one.claims[unanswered] > 0) continue;
    const bool is_relayed = one.at->node != out_.self && !pool_.has_loan(id);
    const std::tuple order{is_full, id != spec.preferred, is_relayed, load, one.last_ticket};
    if (best != nullptr && best_order <= order) continue;
    best = &one;
    best_order = order;
  }
  return best;
}

bool dispatcher::suits(const candidate& which, std::string_view release, std::uint64_t version_min) {
  const auto& offer = which.at->offer;
  return !offer.is_draining && offer.release == release && offer.kinds.at(which.kind).version >= version_min;
}

bool dispatcher::any_suits(const channel& in, std::string_view release, std::uint64_t version_min) {
  return std::any_of(in.candidates.begin(), in.candidates.end(),
                     [&](const auto& one) { return suits(one.second, release, version_min); });
}

bool dispatcher::has_workers(std::string_view service, std::string_view release) const {
  return std::any_of(workers_.begin(), workers_.end(), [&](const auto& one) {
    return one.second.offer.service == service && (release.empty() || one.second.offer.release == release);
  });
}

std::pair<const worker_offer*, node_number> dispatcher::find_offer(worker_id id, std::string_view key) const {
  const auto found = workers_.find(id);
  if (found == workers_.end() || found->second.node == out_.self || key.empty() ||
      secret{found->second.offer.join_key} != secret{std::string{key}})
    return {};
  return {&found->second.offer, found->second.node};
}

// The ranks follow the order of submission, except that a busy worker or an owner moves a task by a limited step.
std::int64_t dispatcher::oldest_submission(const backlog& of) {
  constexpr std::size_t examined_max = 2048;
  auto out = never_due;
  std::size_t examined = 0;
  for (const auto& [rank, one] : of.queued) {
    out = std::min(out, one->submitted_at);
    if (++examined == examined_max) break;
  }
  return out;
}

std::vector<waiting_report> dispatcher::waiting() const {
  using cause = waiting_report::cause;
  std::vector<waiting_report> out;
  for (const auto& [key, in] : channels_) {
    for (const auto& [needs, one] : in.backlogs) {
      if (one.count == 0) continue;
      const auto& [wanted, version] = needs;
      const auto release = releases_.choose(std::get<0>(key), wanted);
      const auto why = any_suits(in, release, version) ? cause::credit
                       : any_suits(in, release, 0)     ? cause::old_version
                                                       : cause::no_worker;
      out.push_back({std::get<0>(key), std::get<1>(key), std::string{release}, version, one.count, one.since,
                     why, oldest_submission(one)});
    }
  }
  for (auto& one : sleeping ? sleeping() : std::vector<waiting_report>{}) {
    one.release = releases_.choose(one.service, {});
    const bool has_worker = std::ranges::any_of(workers_, [&one](const auto& entry) {
      const auto& offer = entry.second.offer;
      return !offer.is_draining && offer.service == one.service && offer.release == one.release &&
             std::ranges::any_of(offer.kinds, [&one](const auto& kind) { return kind.name == one.kind; });
    });
    one.waits_for = has_worker ? cause::credit : cause::no_worker;
    out.push_back(std::move(one));
  }
  return out;
}

}  // namespace posthorn::workers

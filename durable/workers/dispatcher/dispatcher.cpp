// The life of a task on its leader's node.
#include "durable/workers/dispatcher/dispatcher.hpp"

#include <algorithm>
#include <utility>

#include "broker/interfaces/journal.hpp"

namespace posthorn::workers {

namespace {

// A task that waits at a busy worker lets this many others claim first. Otherwise each would claim at every worker.
constexpr std::uint64_t rank_step_when_busy = 1024;

template <class Claims>
auto claim_with_ticket(Claims& all, std::uint64_t ticket) {
  const auto found =
      std::find_if(all.begin(), all.end(), [ticket](const auto& one) { return one.ticket == ticket; });
  expects(found != all.end(), "a task knows its claims");
  return found;
}

}  // namespace

void dispatcher::submit(grant_id grant, task_spec spec, item content, std::shared_ptr<task_owner> owner) {
  auto& in = channel_of(spec);
  auto& among = in.backlogs[{spec.release, spec.version_min}];
  const auto [at, is_new] =
      tasks_.emplace(grant, task{grant, std::move(spec), std::move(content), std::move(owner), &in, &among});
  expects(is_new, "a grant is unique");
  auto& added = at->second;
  ++in.task_count;
  if (among.count++ == 0) among.since = out_.date;
  added.submitted_at = out_.now;
  added.number = ++last_rank_;
  added.rank = added.owner->rank_of_task(added.number, out_.now);
  enter(added, task::phase::queued);
  const auto& wish = added.spec;
  if (wish.needs_worker_now && !any_suits(in, releases_.choose(wish.service, wish.release), wish.version_min))
    return out_.notify(added.owner, {task_event::type::slow, grant});
  if (wish.patience.count() <= 0) return;
  added.slow_at = out_.now + wish.patience.count();
  impatient_.emplace(added.slow_at, grant);
}

void dispatcher::answer(grant_id grant, item value) {
  const auto* const which = find(grant);
  if (which != nullptr && which->is == task::phase::started)
    send(*which, which->claims.front(), hub_verb::value, std::move(value));
}

void dispatcher::abort(grant_id grant) {
  auto* const which = find(grant);
  if (which == nullptr || which->is == task::phase::over) return;
  if (which->is == task::phase::started) return send(*which, which->claims.front(), hub_verb::abort);
  conclude(*which, task_event::type::unstarted);
}

void dispatcher::finish(grant_id grant) {
  auto* const which = find(grant);
  if (which == nullptr) return releases_.end_watch(grant);
  enter(*which, task::phase::over);
  release_claims(*which);
  --which->in->task_count;
  out_.prompt.dropped.push_back(std::move(which->owner));
  if (which->spec.lead) out_.prompt.dropped.push_back(std::move(which->spec.lead));
  tasks_.erase(grant);
}

void dispatcher::drop_execution(worker_id at, grant_id grant, std::string_view run) {
  const auto known = workers_.find(at);
  if (known == workers_.end()) return;
  item content;
  content.head["t"] = "abort";
  content.head["grant"] = grant_text(grant);
  content.head["run"] = run;
  out_.send(known->second.node, {hub_verb::abort, at, grant, /*ticket=*/0, std::move(content)});
}

void dispatcher::on_message(node_number from, hub_message message) {
  if (message.verb == hub_verb::offer) return on_offer(from, message.worker, offer_in(message.content));
  const auto known = workers_.find(message.worker);
  if (known == workers_.end()) return;
  if (message.verb == hub_verb::gone) return remove_worker(known->second);
  // For an unknown claim, a `release` or a `reset` is on its way.
  const auto found = known->second.claims.find(message.ticket);
  if (found == known->second.claims.end() || found->second->grant != message.grant) return;
  auto& about = *claim_with_ticket(found->second->claims, message.ticket);
  on_answer(*found->second, about, std::move(message));
}

void dispatcher::on_answer(task& which, claim& about, hub_message message) {
  using event = task_event::type;
  switch (message.verb) {
    case hub_verb::busy:
      set_phase(which, about, busy);
      expects(which.is == task::phase::asking, "a task has one unanswered claim at most");
      which.rank += rank_step_when_busy;
      return enter(which, task::phase::queued);
    case hub_verb::permit: return on_permit(which, about);
    case hub_verb::output:
      if (message.content.head.empty()) return conclude(which, event::lost);
      return out_.notify(which.owner, {event::item, which.grant, std::move(message.content), message.worker,
                                       about.on->at->offer.release});
    case hub_verb::timed_out:
      return out_.notify(which.owner, {event::timed_out, which.grant, std::move(message.content)});
    case hub_verb::ended: set_phase(which, about, spent); return conclude(which, event::ended);
    case hub_verb::lost: return conclude(which, event::lost);
    default: return conclude(which, event::interrupted);
  }
}

void dispatcher::on_permit(task& which, claim& about) {
  if (!suits(*about.on, releases_.choose(which.spec.service, which.spec.release), which.spec.version_min))
    return release_claim(which, about.ticket);
  if (!check_lease(which)) return;
  if (!which.owner->may_start(which.grant, out_.now) || (which.spec.may_start && !which.spec.may_start()))
    return conclude(which, task_event::type::unstarted);
  set_phase(which, about, running);
  enter(which, task::phase::started);
  release_claims(which, about.ticket);
  which.content.head["now"] = out_.date;
  send(which, which.claims.front(), hub_verb::start, std::move(which.content));
}

bool dispatcher::check_lease(task& which) {
  if (!which.spec.lead || which.spec.lead->has_lease()) return true;
  enter(which, task::phase::unleased);
  release_claims(which);
  out_.deferrable.leases.emplace_back(which.grant, which.spec.lead);
  return false;
}

void dispatcher::on_lease(grant_id grant) {
  auto* const which = find(grant);
  if (which != nullptr && which->is == task::phase::unleased) enter(*which, task::phase::queued);
}

std::int64_t dispatcher::next_due() const {
  return impatient_.empty() ? never_due : impatient_.begin()->first;
}

void dispatcher::on_time() {
  while (next_due() <= out_.now) {
    auto& which = tasks_.at(impatient_.extract(impatient_.begin()).value().second);
    which.slow_at = never_due;
    out_.notify(which.owner, {task_event::type::slow, which.grant});
  }
}

dispatcher::task* dispatcher::find(grant_id grant) {
  const auto found = tasks_.find(grant);
  return found == tasks_.end() ? nullptr : &found->second;
}

void dispatcher::enter(task& which, task::phase next) {
  if (std::exchange(which.is, next) == task::phase::queued)
    which.among->queued.erase({which.rank, which.number});
  if (next == task::phase::queued) {
    which.among->queued.emplace(std::pair{which.rank, which.number}, &which);
    mark_dirty(*which.in);
  }
  if (next >= task::phase::started && which.among != nullptr) --std::exchange(which.among, nullptr)->count;
  if (next == task::phase::over && which.slow_at != never_due)
    impatient_.erase({std::exchange(which.slow_at, never_due), which.grant});
}

void dispatcher::conclude(task& which, task_event::type last) {
  enter(which, task::phase::over);
  // The results of an ended task use its credit until `finish`.
  if (last != task_event::type::ended) release_claims(which);
  out_.notify(which.owner, {last, which.grant});
}

void dispatcher::set_phase(task& of, claim& which, claim_phase next) {
  --which.on->claims[which.is];
  ++which.on->claims[next];
  which.is = next;
  mark_dirty(*of.in);
}

void dispatcher::release_claim(task& of, std::uint64_t ticket) {
  const auto which = claim_with_ticket(of.claims, ticket);
  send(of, *which, hub_verb::release);
  --which->on->claims[which->is];
  which->on->at->claims.erase(ticket);
  if (which->is == unanswered && of.is == task::phase::asking) enter(of, task::phase::queued);
  of.claims.erase(which);
  mark_dirty(*of.in);
}

void dispatcher::release_claims(task& of, std::uint64_t except) {
  for (auto index = of.claims.size(); index > 0; --index) {
    if (const auto ticket = of.claims[index - 1].ticket; ticket != except) release_claim(of, ticket);
  }
}

hub_message dispatcher::message_of(const task& of, const claim& about, hub_verb verb, item content) {
  const auto& spec = of.spec;
  return {verb,
          about.on->at->id,
          of.grant,
          about.ticket,
          std::move(content),
          {about.on->kind, spec.in, spec.isolated, spec.cost, spec.results_max, spec.timeout.count()}};
}

void dispatcher::send(const task& of, const claim& about, hub_verb verb, item content) {
  out_.send(about.is_direct ? out_.self : about.on->at->node,
            message_of(of, about, verb, std::move(content)));
}

}  // namespace posthorn::workers

#include "cluster/succession/group_splitter.hpp"

#include "base/fault_injection.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "durable/actor_registry.hpp"
#include "durable/scheduler/shared_scheduler.hpp"

#include <algorithm>

namespace posthorn::cluster {

namespace {

using namespace std::chrono_literals;

// Clients wait meanwhile, so the group then serves them for a while before it tries again.
constexpr auto first_closed_time = 5000ms, split_retry_pause = 5000ms;
// A replica that reports later needs a full copy of each successor.
constexpr auto straggler_wait = 1000ms;
constexpr auto seal_repeat_pause = 500ms, split_warning_pause = 60'000ms;
// The end of a lead takes 30 µs for each actor that is awake. With 87,000 of them, clients waited for 2 s.
constexpr std::size_t awake_at_close_max = 1024, evicted_at_once = 128;

// Two closed groups could wait for each other's outboxes.
const group_record* next_to_split(const access_registry& access) {
  const group_record* out = nullptr;
  for (const auto& one : access.groups()) {
    if (one->pieces != 0 && !one->survivor && (out == nullptr || one->id < out->id)) out = one.get();
  }
  return out;
}

}  // namespace

void group_splitter::go_on(const access_registry& access) {
  const auto* const group = next_to_split(access);
  const auto id = group != nullptr ? group->id : group_id{};
  if (id != current_) {
    if (closed_since_) reopen();
    current_ = id;
    next_try_ = {};
    to_evict_.reset();
    timeout_count_ = 0;
  }
  // A split that has to wait for an earlier one, or for a recovery, serves its clients until then.
  for (const auto& one : access.groups()) {
    const bool must_open = one->pieces != 0 && (one->id != id || !closed_since_);
    if (must_open && with_.leads.state_of(one->id) == state::closed && !with_.leads.is_sealed(one->id))
      with_.groups.lead_anew(one->id);
    // A group with a lower id may be planned after the seal, and have messages for this one's successors.
    if (one->pieces != 0 && !one->survivor && with_.groups.leader_of(one->id) == with_.node.number &&
        with_.leads.is_sealed(one->id))
      replace_if_ready(*one);
  }
  std::erase_if(majority_since_,
                [&access](const auto& one) { return access.find_group(one.first) == nullptr; });
  if (group == nullptr) return;
  if (with_.groups.leader_of(id) != with_.node.number) {
    to_evict_.reset();
    return closed_since_ ? reopen() : void();
  }
  if (!with_.leads.is_sealed(id)) close_and_seal(access, id);
}

void group_splitter::close_and_seal(const access_registry& access, group_id group) {
  const auto now = with_.network.now();
  const auto lead = with_.leads.state_of(group);
  if (!closed_since_) {
    if (lead != state::open || now < next_try_) return;
    // The successors of the last split may have messages to take.
    const auto all = access.groups();
    if (std::any_of(all.begin(), all.end(), [this](const auto& one) {
          return !one->ancestors.empty() && !with_.groups.leader_of(one->id);
        }))
      return;
    if (with_.groups.is_full(group)) return postpone("a disk is full");
    if (with_.leads.has_stalled_outbox(group))
      return postpone("it has messages that their receiver does not take");
    if (evict_some(group)) return;
    with_.leads.keep_closed(group, true);
    closed_since_ = now;
  }
  // Closing and sealing take several commits, so each attempt gets twice the time of the last.
  constexpr unsigned doublings_max = 3;
  if (now - *closed_since_ > first_closed_time * (1U << std::min(timeout_count_, doublings_max))) {
    ++timeout_count_;
    reopen();
    return postpone("its outgoing messages were not delivered in time");
  }
  if (lead == state::open) return with_.groups.lead_anew(group);
  if (lead != state::closed || now < next_seal_) return;
  if (!with_.leads.has_empty_outboxes(group)) return;
  // The successors wait for no lease, so those of earlier leaders must have ended.
  if (with_.groups.lease_end(group) == time{0}) return with_.groups.request_lease(group);
  next_seal_ = now + seal_repeat_pause;
  fault_site("split.sealing");
  with_.leads.seal(group);
}

// Returns false when the group may close. Each actor is asked once, so traffic cannot delay the split.
bool group_splitter::evict_some(group_id group) {
  if (!to_evict_) {
    to_evict_.emplace();
    with_.node.actors->each_awake([&](const std::string&, const queue_port& port) {
      if (port.group == group && port.scheduled) to_evict_->push_back(port.scheduled);
    });
  }
  if (to_evict_->size() <= awake_at_close_max) {
    to_evict_.reset();
    return false;
  }
  for (std::size_t count = 0; count < evicted_at_once; ++count) {
    if (const auto actor = to_evict_->back().lock()) actor->evict_if_resting();
    to_evict_->pop_back();
  }
  return true;
}

void group_splitter::replace_if_ready(const group_record& group) {
  const auto is_ready = [&group](node_number node) {
    return std::find(group.ready.begin(), group.ready.end(), node) != group.ready.end();
  };
  int surplus = 0;
  bool are_all_ready = true;
  for (const auto& figures : with_.groups.figures()) {
    if (figures.id != group.id) continue;
    for (const auto& replica : figures.replicas) {
      if (!replica.votes) continue;
      surplus += is_ready(replica.node) ? 1 : -1;
      are_all_ready = are_all_ready && is_ready(replica.node);
    }
  }
  if (surplus <= 0) return;
  const auto members = with_.members.members();
  for (const auto& one : members->members)
    are_all_ready = are_all_ready && (!one.is_standby || is_ready(one.number));
  const auto now = with_.network.now();
  const auto since = majority_since_.try_emplace(group.id, now).first->second;
  if (!are_all_ready && now - since < straggler_wait) return;
  fault_site("split.replacing");
  with_.propose({succession_change::step::replace, {group.id}});
}

void group_splitter::reopen() {
  with_.leads.keep_closed(current_, false);
  closed_since_.reset();
}

void group_splitter::postpone(const std::string& why) {
  const auto now = with_.network.now();
  next_try_ = now + split_retry_pause;
  to_evict_.reset();
  if (now < next_warning_) return;
  next_warning_ = now + split_warning_pause;
  with_.node.log(node_context::severity::warning, "the split of Raft group " +
                                                      std::to_string(current_.value) + " waits, because " +
                                                      why + ": see `posthorn status`");
}

}  // namespace posthorn::cluster

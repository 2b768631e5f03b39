// The lease of a `group_leader`: docs/internals/adr/0017-journal-groups.md.
//
// Invariant: a lease is no longer than the last committed entry and all later entries allow. The log of every
// successor ends with one of these entries, or with an entry that has inherited its extension.
#include "cluster/groups/group_leader.hpp"

namespace posthorn::cluster {
namespace {

// The margin covers clocks that differ in pace, and that count whole milliseconds.
constexpr std::chrono::milliseconds with_margin(std::chrono::milliseconds lease) {
  return lease + lease / 30;
}
// Up to these round trips, the shortest lease is renewed in time, and its delivery permits arrive in time.
constexpr std::chrono::milliseconds near_majority_max = lease_time_min / 2, near_member_max{400};
constexpr std::chrono::seconds lease_shrink_delay{5};

// A lease is one round trip old when it begins. It has to last until the next quiet heartbeat is answered, and for
// the round trip of a delivery permit.
std::chrono::milliseconds needed_extension(std::chrono::milliseconds to_majority,
                                           std::chrono::milliseconds to_farthest) {
  if (to_majority <= near_majority_max && to_farthest <= near_member_max) return {};
  return to_majority + quiet_tick + to_farthest;
}

}  // namespace

void group_leader::await_earlier_leases() {
  wanted_extension_ = raft_.lease_extension_at(epoch_);
  extension_needed_at_ = begun_at_;
  // Every lead that ever had a lease has its first entry in this log.
  const auto before = raft_.entry(epoch_ - 1);
  if (epoch_ == 2 || (before && before->kind == entry_kind::release)) return;
  const auto wait =
      with_margin(lease_time_min + (node_.has_defect("short_lease_wait") ? time{0} : wanted_extension_));
  if (!node_.has_defect("no_lease_wait")) earlier_leases_end_ = node_.network.now() + wait;
  node_.network.after(wait, [&node = node_, id = group_.id] { node.wake(id); });
}

// The reserve and the delay keep a varying round trip from filling the log.
void group_leader::choose_lease_extension() {
  const auto now = node_.nodes.awake_time();
  const auto answers = [&](store_id store) { return raft_.answers(store, now); };
  const auto needed = needed_extension(node_.nodes.round_trip_to_majority(raft_.replicas(), answers),
                                       node_.nodes.pace().round_trip);
  if (2 * needed >= wanted_extension_) extension_needed_at_ = now;
  const bool grows = needed > wanted_extension_ && !node_.has_defect("fixed_lease");
  if (grows || now - extension_needed_at_ >= lease_shrink_delay)
    wanted_extension_ = std::min(needed + needed / 4, lease_time_max - lease_time_min);
}

// At most one change is uncommitted, and none comes between the pieces of a change.
void group_leader::log_lease_extension() {
  const auto logged = raft_.lease_extension_at(raft_.last_index());
  if (logged == wanted_extension_ || logged != raft_.lease_extension_at(raft_.commit_index())) return;
  if (appended_size_ != 0 || !raft_.can_submit()) return;
  const auto covered_until = node_.network.now() + lease_time_min + wanted_extension_;
  if (wanted_extension_ < logged && std::max(earlier_leases_end_, extended_lease_end_) > covered_until)
    return;
  raft_.submit_lease_extension(wanted_extension_, node_.nodes.awake_time());
  node_.say(severity::info, group_.id,
            "the lease changes to " + std::to_string((lease_time_min + wanted_extension_).count()) +
                " ms, to match the round trips between the nodes");
}

group_leader::time group_leader::lease_time() const {
  return lease_time_min + std::min({wanted_extension_, raft_.lease_extension_at(raft_.commit_index()),
                                    raft_.lease_extension_at(raft_.last_index())});
}

void group_leader::request_lease() {
  const auto now = node_.network.now();
  if (now < std::max(lease_end_, next_lease_request_)) return;
  if (!lease_wanted_since_) lease_wanted_since_ = node_.nodes.awake_time();
  if (!node_.settings.slows_when_quiet) return;
  next_lease_request_ = now + group_tick;
  raft_.beat(node_.nodes.awake_time());
  node_.wake(group_.id);
}

void group_leader::renew_lease() {
  const auto now = node_.network.now();
  if (now < earlier_leases_end_) return;
  std::vector<time> answered;
  for (const auto& one : raft_.replicas()) {
    if (one.votes) answered.push_back(one.store == node_.nodes.self() ? now : followers_[one.store].echo);
  }
  std::sort(answered.begin(), answered.end(), std::greater{});
  const auto sent_at = std::min(now, answered[answered.size() / 2]), length = lease_time();
  if (sent_at == time{0} || sent_at + length <= std::max(now, lease_end_)) return;
  lease_end_ = sent_at + length;
  if (length > lease_time_min)
    extended_lease_end_ = std::max(extended_lease_end_, sent_at + with_margin(length));
  lease_wanted_since_.reset();
  node_.tell(&journal_groups::listener::on_lease, group_.id);
}

}  // namespace posthorn::cluster

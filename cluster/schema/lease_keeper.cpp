#include "cluster/schema/lease_keeper.hpp"

#include "cluster/schema/shared_schema.capnp.h"

#include <algorithm>
#include <set>
#include <utility>

namespace posthorn::cluster {

lease_keeper::lease_keeper(parts with)
    : with_{std::move(with)}, leases_{with_.network.now()}, absences_{with_.down_after} {}

void lease_keeper::start(std::function<void()> on_tick) {
  on_tick_ = std::move(on_tick);
  ticked_at_ = with_.network.now();
  with_.network.at_next(metadata_leases::renewal_interval, [this] { tick(); });
}

void lease_keeper::tick() {
  with_.network.at_next(metadata_leases::renewal_interval, [this] { tick(); });
  const auto now = with_.network.now();
  const auto passed = std::min(now - std::exchange(ticked_at_, now), 2 * metadata_leases::renewal_interval);
  if (is_in_use_) {
    absences_.pass_time(*with_.group.members(), passed,
                        [this](node_number node) { return with_.network.is_up(node); });
    send_to_all({.asks = true});
    if (state() == lease_state::lost && !is_released_ && !std::exchange(has_warned_, true))
      with_.log(severity::warning,
                "this node has no lease on the cluster's metadata, because it lags or reaches no majority: "
                "it nacks publishes that it cannot route");
  }
  on_tick_();
}

void lease_keeper::update(std::uint64_t followed) {
  const auto all = with_.group.members();
  const bool was_in_use = std::exchange(
      is_in_use_, with_.truth.image().protocol >= leasing_protocol && !all->is_standby(all->self));
  const auto before = std::exchange(followed_, followed);
  // The first lease is only a round trip away, however long the start has taken.
  const bool begins = is_in_use_ && followed != 0 && (!was_in_use || before == 0);
  if (begins) missed_at_ = time::min();
  if (is_in_use_) publish_lease();
  if (begins || followed != before) send_to_all({.asks = begins});
}

void lease_keeper::publish_lease() {
  const auto until = is_released_ ? time{0} : leases_.held_until(*with_.group.members(), followed_);
  held_until_ = until;
  if (until > with_.network.now() && std::exchange(has_warned_, false))
    with_.log(severity::info, "this node has a lease on the cluster's metadata again");
}

void lease_keeper::release() {
  if (!is_in_use_) return;
  is_released_ = true;
  missed_at_ = std::max(time{0}, with_.network.now() - wait_max);
  publish_lease();
  send_to_all({});
}

lease_state lease_keeper::state() const noexcept {
  const auto until = held_until_.load();
  const auto now = with_.network.now();
  if (now < until) return lease_state::held;
  auto since = missed_at_.load();
  if (since < until && missed_at_.compare_exchange_strong(since, now)) since = now;
  return since < until || now - since < wait_max ? lease_state::awaited : lease_state::lost;
}

bool lease_keeper::is_everywhere(std::uint64_t index) {
  if (!is_in_use_ || index == 0) return true;
  const auto all = with_.group.members();
  leases_.on_floors(all->self, leases_.floors(with_.truth.image().index, with_.network.now()));
  return leases_.is_everywhere(*all, index);
}

void lease_keeper::on_up(node_number node) {
  absences_.on_heard(node);
  absences_.on_report(node, {});
  send(node, {.asks = true});
}

result<std::uint64_t> lease_keeper::on_frame(node_number from, const frame& sent) {
  std::uint64_t followed = 0;
  std::optional<time> asked_at;
  bool is_reply = false;
  const auto read = read_frame<wire::SharedFollowed>(sent, [&](wire::SharedFollowed::Reader root) {
    followed = root.getIndex();
    leases_.on_followed(from, followed);
    if (!root.hasLease()) return;
    const auto lease = root.getLease();
    if (lease.getAsks()) asked_at = time{lease.getAskedAt()};
    is_reply = lease.getGrants();
    if (is_reply) {
      const auto at = std::clamp(time{lease.getGrantedAt()}, time{0}, with_.network.now());
      leases_.on_granted(from, at, lease.getApplied());
    }
    if (lease.getReleases()) leases_.on_released(from);
    lease_floors floors{lease.getFloor()};
    for (const auto one : lease.getFloors()) floors.listed[{one.getNode()}] = one.getIndex();
    leases_.on_floors(from, std::move(floors));
    std::set<node_number> absent;
    for (const auto node : lease.getAbsent()) absent.insert(node_number{node});
    absences_.on_report(from, std::move(absent));
  });
  if (!read) return read.error();
  absences_.on_heard(from);
  // While a node replays its log, its index may be lower than the floors that it reported before its start.
  // A node without a lease asks in return, because the sender may have ignored its request for that reason.
  if (asked_at && is_in_use_ && followed_ != 0 &&
      leases_.grant(from, with_.truth.image().index, with_.network.now()))
    send(from, {.asks = !is_reply && state() != lease_state::held, .grants = asked_at});
  return followed;
}

void lease_keeper::send_to_all(extras what) {
  const auto all = with_.group.members();
  for (const auto& one : all->members) {
    if (with_.network.is_up(one.number)) send(one.number, what);
  }
}

void lease_keeper::send(node_number to, extras what) {
  const auto fill = [&](wire::SharedFollowed::Builder root) {
    root.setIndex(followed_);
    if (!is_in_use_ || followed_ == 0) return;
    const auto now = with_.network.now();
    const auto applied = with_.truth.image().index;
    auto lease = root.initLease();
    lease.setAsks(what.asks && !is_released_);
    lease.setAskedAt(now.count());
    lease.setGrants(what.grants.has_value());
    lease.setGrantedAt(what.grants.value_or(time{0}).count());
    lease.setApplied(applied);
    lease.setReleases(is_released_);
    const auto floors = leases_.floors(applied, now);
    lease.setFloor(floors.others);
    auto listed = lease.initFloors(static_cast<unsigned>(floors.listed.size()));
    unsigned i = 0;
    for (const auto& [node, index] : floors.listed) {
      listed[i].setNode(node.value);
      listed[i++].setIndex(index);
    }
    const auto absent = absences_.absent();
    auto numbers = lease.initAbsent(static_cast<unsigned>(absent.size()));
    i = 0;
    for (const auto node : absent) numbers.set(i++, node.value);
  };
  with_.network.send(to, topic::schema, make_frame<wire::SharedFollowed>(fill));
}

}  // namespace posthorn::cluster

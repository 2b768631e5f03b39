#include "management/peers/member_watch.hpp"

#include "broker/broker.hpp"
#include "broker/telemetry/node_events.hpp"
#include "cluster/groups/journal_groups.hpp"
#include "management/peers/group_summaries.hpp"
#include "management/peers/wire_values.hpp"
#include "persist/lmdb/disk_write.hpp"

#include <algorithm>
#include <iomanip>
#include <set>
#include <sstream>
#include <utility>

namespace posthorn::peers {
namespace {

using named_counts = gateway::connection_counts::counts;
using count_list = capnp::List<wire::PeerStatus::Count>;

void put_counts(count_list::Builder to, const named_counts& from) {
  unsigned index = 0;
  for (const auto& [name, count] : from) {
    to[index].setName(cluster::as_data(name));
    to[index++].setCount(count);
  }
}

named_counts counts_in(count_list::Reader from) {
  named_counts out;
  for (const auto& one : from) out[cluster::text_of(one.getName())] = one.getCount();
  return out;
}

void add_counts(named_counts& to, const named_counts& more) {
  for (const auto& [name, count] : more) to[name] += count;
}

// A node compares the fewest connections that it had in so many ticks with what another has said. That is newer, so two nodes
// never send clients to each other.
constexpr std::size_t busy_tick_count = 6;

std::uint64_t sum_of_counts(const named_counts& counts) {
  std::uint64_t sum = 0;
  for (const auto& [name, count] : counts) sum += count;
  return sum;
}

// A group that has lost its majority for good stays in the schema. Once its queues are deleted, it is nobody's problem.
void leave_out_abandoned(std::vector<http::group_summary>& groups, const broker& running) {
  std::set<group_id> abandoned;
  for (const auto& group : groups) {
    if (!group.leader && running.access()->kinds_of(group.id).empty()) abandoned.insert(group.id);
  }
  if (abandoned.empty()) return;
  for (const auto& vhost : running.vhosts()) {
    const auto where = vhost->snapshot();
    where->for_each_queue([&](const queue_ptr& queue) { abandoned.erase(queue->group); });
    where->for_each_exchange([&](const exchange_state& one) { abandoned.erase(one.definition.group); });
  }
  std::erase_if(groups, [&](const auto& group) { return abandoned.contains(group.id); });
}

}  // namespace

http::lag_summary summary_of(const cluster::standby_lag& lag, std::int64_t date) {
  return {lag.entries, lag.age, lag.age ? date - lag.age->count() : 0, lag.is_promoted};
}

http::cluster_summary member_watch::summary() const {
  const auto roster = part_.group().members();
  std::ostringstream id;
  id << std::hex << std::setw(16) << std::setfill('0') << roster->cluster.value;
  http::cluster_summary out{id.str(), std::nullopt, roster->term, {}};
  const status own{broker_.alarms().of(resource::memory).is_raised(),
                   broker_.alarms().of(resource::disk).is_raised(),
                   {},
                   {is_drained_, part_.settings().zone}};
  const known_member unknown;
  const std::lock_guard guard{mutex_};
  for (const auto& one : roster->members) {
    const auto found = known_.find(one.number);
    const auto& its = found == known_.end() ? unknown : found->second;
    const bool is_self = one.number == roster->self;
    auto& shown = out.members.emplace_back(http::member_summary{one.number,
                                                                one.name,
                                                                one.address,
                                                                one.incarnation,
                                                                one.votes,
                                                                one.keeps_queues,
                                                                is_self,
                                                                is_self || its.is_up,
                                                                its.down_since,
                                                                {},
                                                                its.report});
    if ((is_self ? own : its.told).memory_alarm) shown.alarms.emplace_back("memory");
    if ((is_self ? own : its.told).disk_alarm) shown.alarms.emplace_back("disk");
    shown.is_drained = (is_self ? own : its.told).standing.is_drained;
    shown.zone = (is_self ? own : its.told).standing.zone;
    shown.clock_skew = part_.clock_skew_of(one.number);
    if (roster->leader == one.number && shown.is_running) out.leader = one.name;
    if (!one.is_standby) continue;
    shown.is_standby = true;
    shown.lag = summary_of(part_.standbys().lag_of(one.number), broker_.context().clock.date());
    out.standbys.push_back(shown);
    if (!is_self) out.members.pop_back();
  }
  if (out.spare_voters() < 0) out.leader.reset();
  out.groups = group_summaries(part_, [&out](node_number who) {
    const auto* const member = out.find(who);
    return member != nullptr && member->is_running;
  });
  leave_out_abandoned(out.groups, broker_);
  for (const auto& group : part_.groups().figures())
    out.is_spreading = out.is_spreading || group.is_spreading;
  return out;
}

bool member_watch::has_majority() const {
  const auto roster = part_.group().members();
  int surplus = 0;
  const std::lock_guard guard{mutex_};
  for (const auto& one : roster->members) {
    const auto found = known_.find(one.number);
    const bool runs = one.number == roster->self || (found != known_.end() && found->second.is_up);
    if (one.votes) surplus += runs ? 1 : -1;
  }
  return surplus > 0;
}

bool member_watch::is_catching_up() const {
  const std::lock_guard guard{catch_up_mutex_};
  if (catch_up_.is_done()) return false;
  if (!has_majority()) return true;
  catch_up_.update(part_.groups().figures(), broker_.context().number, part_.network().now());
  return catch_up_.is_behind();
}

std::string member_watch::fenced_because() const {
  if (!part_.standbys().promoted_standby()) return {};
  return "the standby site of this cluster was promoted: connect to that site";
}

std::vector<http::link_summary> member_watch::links() const {
  const std::lock_guard guard{mutex_};
  return links_;
}

void member_watch::on_up(node_number who) {
  std::unique_lock lock{mutex_};
  const auto before = std::exchange(known_[who], {.is_up = true});
  known_[who].told.standing.zone = before.told.standing.zone;
  lock.unlock();
  if (before.down_since != 0) keep("node_up", who, "it is back");
  tell(who);
  watch_majority();
}

void member_watch::on_down(node_number who) {
  {
    const std::lock_guard guard{mutex_};
    const auto before = std::exchange(known_[who], {.down_since = broker_.context().clock.date()});
    known_[who].told.standing.zone = before.told.standing.zone;
  }
  keep("node_down", who, "it has stopped or is unreachable");
  apply_statuses();
  watch_majority();
}

void member_watch::on_status(node_number from, const cluster::frame& what) {
  const auto read = cluster::read_frame<wire::PeerStatus>(what, [&](wire::PeerStatus::Reader root) {
    status told{
        root.getMemoryAlarm(),
        root.getDiskAlarm(),
        {counts_in(root.getVhosts()), counts_in(root.getConnections()), counts_in(root.getChannels())},
        {root.getDrained(), cluster::text_of(root.getZone())},
        root.getTakesClients(),
        quota_report{counts_in(root.getQuotaStored()), counts_in(root.getQuotaPublished()),
                     root.getSharedPublished(), quota_number(root.getSpareRoom())}};
    const std::lock_guard guard{mutex_};
    if (const auto& before = known_[from].told.quotas)
      broker_.context().quotas->on_published(*before, *told.quotas,
                                             quota_registry::time{actor_status::now()});
    known_[from].told = std::move(told);
  });
  if (read) return apply_statuses();
  auto& network = part_.network();
  network.post([&network, from, why = read.error().text] { network.drop(from, why); });
}

void member_watch::on_links(const std::vector<cluster::link_figures>& all) {
  const auto roster = part_.group().members();
  const std::lock_guard guard{mutex_};
  links_.clear();
  for (const auto& member : roster->members) {
    const auto its =
        std::find_if(all.begin(), all.end(), [&](const auto& one) { return one.peer.store == member.store; });
    if (its == all.end()) continue;
    links_.push_back({member.name, member.address, its->is_connected, its->round_trip, its->bytes_sent,
                      its->bytes_received, its->bytes_unacknowledged, its->reconnects});
    for (const auto& [which, count] : its->frames_sent)
      links_.back().frames_sent.emplace(cluster::name_of(which), count);
  }
}

void member_watch::on_report(node_number from, std::shared_ptr<const http::member_report> report) {
  const std::lock_guard guard{mutex_};
  known_[from].report = std::move(report);
}

void member_watch::count_with(gateway::connection_counts* counts) {
  if (counts_ != nullptr) {
    counts_->set_elsewhere({});
    counts_->turn_away_while_busy({});
  }
  counts_ = counts;
  watch_fence();
  apply_statuses();
}

void member_watch::on_tick() {
  watch_outage();
  on_own_change();
  watch_connections();
  watch_fence();
  apply_quota_reports();
  // Asking notes what the replicas have to reach, which must not wait for the first health check.
  if (counts_ != nullptr) static_cast<void>(is_catching_up());
}

void member_watch::watch_outage() {
  using enum node_context::outage_kind;
  auto& node = broker_.context();
  disk_hangs_ = disk_write::find_hang().has_value();
  const auto takes_clients = [](const auto& one) { return one.second.told.takes_clients; };
  if (!has_majority()) {
    node.outage = no_majority;
  } else {
    node.outage = disk_hangs_ && std::ranges::any_of(known_, takes_clients) ? disk_hangs : none;
  }
}

void member_watch::watch_fence() {
  const auto reason = fenced_because();
  if (counts_ != nullptr) counts_->turn_away_while_fenced(reason);
  if (std::exchange(is_fenced_, !reason.empty()) == !reason.empty()) return;
  broker_.context().log(node_context::severity::warning,
                        is_fenced_ ? "a standby was promoted, so this node rejects clients: reset the node, "
                                     "or `posthorn cluster forget` the standby if that was a trial"
                                   : "the promoted standby is forgotten, and this node serves clients again");
}

// A quota may be heard of here after the others have reported on it, so this is done at each tick.
void member_watch::apply_quota_reports() {
  const auto roster = part_.group().members();
  std::vector<const quota_report*> reports;
  for (const auto& [number, its] : known_) {
    if (its.told.quotas && !roster->is_standby(number)) reports.push_back(&*its.told.quotas);
  }
  const auto* const self = roster->find(roster->self);
  broker_.context().quotas->on_reports(reports, self == nullptr || self->keeps_queues);
}

void member_watch::on_own_change() {
  const auto& alarms = broker_.alarms();
  status now{alarms.of(resource::memory).is_raised(), alarms.of(resource::disk).is_raised()};
  if (counts_ != nullptr) now.counts = counts_->own();
  now.standing = {is_drained_, part_.settings().zone};
  now.takes_clients = counts_ != nullptr && !now.standing.is_drained && !is_fenced_ && !disk_hangs_ &&
                      has_majority() && !part_.group().members()->is_standby(broker_.context().number);
  now.quotas = broker_.context().quotas->report();
  if (now == own_) return;
  if (now.standing.is_drained != own_.standing.is_drained) {
    broker_.context().log(node_context::severity::warning, now.standing.is_drained
                                                               ? "this node is being drained"
                                                               : "this node is in service again");
  }
  own_ = std::move(now);
  watch_standings();
  for (const auto& [number, its] : known_) {
    if (its.is_up) tell(number);
  }
}

// One frame for each tick is few enough to be sent without room, since a node that takes none is down in seconds.
void member_watch::tell(node_number whom) const {
  auto made = std::make_shared<cluster::frame>(cluster::make_frame<wire::PeerStatus>([this](auto root) {
    const auto& counts = own_.counts;
    root.setMemoryAlarm(own_.memory_alarm);
    root.setDiskAlarm(own_.disk_alarm);
    root.setDrained(own_.standing.is_drained);
    root.setZone(cluster::as_data(own_.standing.zone));
    root.setTakesClients(own_.takes_clients);
    put_counts(root.initVhosts(length_of(counts.vhosts)), counts.vhosts);
    put_counts(root.initConnections(length_of(counts.connections)), counts.connections);
    put_counts(root.initChannels(length_of(counts.channels)), counts.channels);
    const auto quotas = broker_.context().quotas->report();
    put_counts(root.initQuotaStored(length_of(quotas.stored)), quotas.stored);
    put_counts(root.initQuotaPublished(length_of(quotas.published)), quotas.published);
    root.setSharedPublished(quotas.shared_published);
    if (quotas.spare_room) root.setSpareRoom(static_cast<std::int64_t>(*quotas.spare_room));
  }));
  auto& network = part_.network();
  network.post([&network, whom, made = std::move(made)] {
    network.send(whom, cluster::topic::status, std::move(*made));
  });
}

void member_watch::watch_standings() {
  std::map<node_number, cluster::node_standing> all;
  for (const auto& [number, its] : known_) all[number] = its.told.standing;
  all[broker_.context().number] = own_.standing;
  if (all == standings_) return;
  standings_ = all;
  part_.network().post([&part = part_, all = std::move(all)] { part.set_standings(all); });
}

void member_watch::watch_connections() {
  const auto surplus_max = part_.settings().busy_above;
  if (surplus_max == 0 || counts_ == nullptr) return;
  recent_counts_.push_back(sum_of_counts(own_.counts.vhosts));
  if (recent_counts_.size() > busy_tick_count) recent_counts_.pop_front();
  const auto own = *std::min_element(recent_counts_.begin(), recent_counts_.end());
  const auto roster = part_.group().members();
  const cluster::member* better = nullptr;
  auto fewest = own;
  for (const auto& [number, its] : known_) {
    const auto count = sum_of_counts(its.told.counts.vhosts);
    if (!its.told.takes_clients || count >= fewest || roster->find(number) == nullptr) continue;
    fewest = count;
    better = roster->find(number);
  }
  const bool is_busy = better != nullptr && own - fewest > surplus_max;
  counts_->turn_away_while_busy(is_busy ? "this node is busy: connect to '" + better->name + "'" : "");
  is_busy_ = is_busy;
}

void member_watch::apply_statuses() {
  watch_standings();
  apply_quota_reports();
  status all;
  const auto roster = part_.group().members();
  for (const auto& [number, its] : known_) {
    if (roster->is_standby(number)) continue;
    all.memory_alarm |= its.told.memory_alarm;
    all.disk_alarm |= its.told.disk_alarm;
    add_counts(all.counts.vhosts, its.told.counts.vhosts);
    add_counts(all.counts.connections, its.told.counts.connections);
    add_counts(all.counts.channels, its.told.counts.channels);
  }
  if (counts_ != nullptr) counts_->set_elsewhere(std::move(all.counts));
  for (const auto what : all_resources) {
    const bool is_raised = what == resource::memory ? all.memory_alarm : all.disk_alarm;
    if (!broker_.alarms().raised_elsewhere(what, is_raised)) continue;
    const std::string name{to_string(what)};
    broker_.context().log(node_context::severity::warning,
                          is_raised ? "publishers are blocked: another node is low on " + name +
                                          "; `posthorn cluster status` says which"
                                    : "no other node is low on " + name + " any more");
  }
}

void member_watch::keep(const char* kind, node_number who, const char* reason) const {
  const auto roster = part_.group().members();
  if (const auto* const member = roster->find(who))
    keep_event(broker_.context(), kind, member->name, reason, member->name);
}

void member_watch::watch_majority() {
  watch_outage();
  const bool has_majority = summary().spare_voters() >= 0;
  if (had_majority_ && *had_majority_ != has_majority) {
    keep_event(broker_.context(), has_majority ? "majority_back" : "no_majority", "cluster",
               has_majority ? "the cluster metadata can be changed again"
                            : "nothing can be declared, bound or deleted");
  }
  if (had_majority_ || has_majority) had_majority_ = has_majority;
}

}  // namespace posthorn::peers

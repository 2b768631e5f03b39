#include "cluster/standby/standby_watch.hpp"

#include "broker/broker.hpp"
#include "cluster/consensus/cluster_directory.hpp"
#include "cluster/links/periodic_work.hpp"
#include "cluster/standby/ack_barrier.hpp"
#include "cluster/standby/node_stamps.hpp"
#include "cluster/standby/standby.capnp.h"
#include "persist/lmdb/file_system.hpp"

#include <algorithm>
#include <charconv>
#include <fstream>

namespace posthorn::cluster {
namespace {

using namespace std::chrono_literals;

constexpr auto question_interval = 100ms, keep_interval = 1000ms, judge_interval = 20ms;
// A site that has just failed is still heard for a second. One that runs has so long to bring a standby up to the order.
constexpr auto silence_wait_max = 1500ms, catch_up_wait_max = 10'000ms;
// A group that holds the recovery point back for so long may be one that has lost its majority, and has no queues any more.
constexpr auto unused_after = 2s;
// The file has the date of the recovery point. It is never synced: an older date, or none, only shows more lag.
constexpr const char* point_file = "cluster/recovery-point";
// An empty file with this prefix and a standby's number in the folder `cluster` says that it was promoted.
constexpr std::string_view promoted_prefix = "promoted-standby-";
// No clock of a node comes near this, and the sum of a few such times cannot overflow.
constexpr std::int64_t told_time_max = std::int64_t{1} << 56U;

std::optional<std::chrono::milliseconds> kept_point(const standby_watch::parts& with) {
  std::int64_t date = 0;
  if (!(std::ifstream{with.data_directory / point_file} >> date) || date <= 0) return std::nullopt;
  return with.network.now() - std::chrono::milliseconds{std::max<std::int64_t>(with.date - date, 0)};
}

std::filesystem::path promoted_file(const std::filesystem::path& data_directory, node_number standby) {
  return data_directory / "cluster" / (std::string{promoted_prefix} + std::to_string(standby.value));
}

std::vector<node_number> kept_promotions(const std::filesystem::path& data_directory) {
  std::vector<node_number> out;
  std::error_code failure;
  for (std::filesystem::directory_iterator at{data_directory / "cluster", failure}, end;
       !failure && at != end; at.increment(failure)) {
    const auto name = at->path().filename().string();
    if (!name.starts_with(promoted_prefix)) continue;
    std::from_chars(name.data() + promoted_prefix.size(), name.data() + name.size(),
                    out.emplace_back().value);
  }
  return out;
}

std::chrono::milliseconds told_time(std::int64_t value) {
  return std::chrono::milliseconds{std::clamp(value, -told_time_max, told_time_max)};
}

void put_positions(wire::StandbyFrame::Builder root, const std::map<group_id, std::uint64_t>& all) {
  auto list = root.initPositions(static_cast<unsigned>(all.size()));
  unsigned place = 0;
  for (const auto& [group, index] : all) {
    list[place].setGroupId(group.value);
    list[place++].setIndex(index);
  }
}

}  // namespace

standby_watch::standby_watch(parts with) : with_{std::move(with)}, point_{kept_point(with_)} {
  for (const auto standby : kept_promotions(with_.data_directory)) reports_[standby].is_promoted = true;
  with_.network.listen(
      topic::standby,
      {.on_frame = [this](node_number from, const frame& what) { on_frame(from, what); },
       .on_up = [this](node_number other) { announce_promoted(other); },
       .on_down = [this](node_number other) { clocks_ahead_.erase(other); },
       .on_parted = [this](node_number other, const std::string& address) { on_parted(other, address); }});
  with_.schema.on_groups([this](const std::vector<group_definition>& all) {
    defined_.clear();
    for (const auto& one : all) defined_.insert(one.id);
    point_.define(defined_);
    unused_at_.reset();
  });
}

void standby_watch::serve(broker& running) {
  broker_ = &running;
  keep_promoted();
  if (is_standby()) {
    run_periodically(with_.network, question_interval, "the standby", [this] { on_tick(); });
    on_tick();
  }
}

// --- questions and answers ---

void standby_watch::on_frame(node_number from, const frame& what) {
  const auto read = read_frame<wire::StandbyFrame>(what, [&](wire::StandbyFrame::Reader root) {
    if (root.isPromoted()) return on_promoted({root.getPromoted()});
    positions told;
    for (const auto one : root.getPositions()) told[{one.getGroupId()}] = one.getIndex();
    if (root.isQuestion()) {
      answer(from, root.getSentAt(), root.getBarrier());
      // The first questions of a session tell nothing, since the standby does not know this node's clock yet.
      if (told.empty()) return;
      report its{std::move(told)};
      if (root.getQuestion().getHasPoint()) its.point = told_time(root.getQuestion().getPoint());
      const std::lock_guard guard{mutex_};
      its.is_promoted = reports_[from].is_promoted;
      reports_[from] = std::move(its);
    } else if (root.isAnswerTo()) {
      const auto now = with_.network.now();
      clocks_ahead_[from] = told_time(root.getSentAt()) - now;
      if (barrier_ != 0 && root.getBarrier() == barrier_) barrier_passed_at_.try_emplace(from, now);
      for (const auto& [group, index] : told)
        point_.on_mark(group, index, std::min(now, told_time(root.getAnswerTo())));
      const std::lock_guard guard{mutex_};
      schema_committed_ = std::max(schema_committed_, told[{}]);
    }
  });
  if (!read) with_.network.drop(from, read.error().text);
}

void standby_watch::answer(node_number to, std::int64_t asked_at, std::uint64_t barrier) {
  const bool has_passed =
      barrier != 0 && broker_ != nullptr && !is_standby() &&
      barriers_.try_emplace(to, std::make_shared<ack_barrier>()).first->second->poll(*broker_, barrier);
  positions committed;
  const auto all = with_.group.members();
  if (all->leader == all->self && with_.schema.known_index() != 0 && hears_majority())
    committed[{}] = with_.schema.known_index();
  with_.groups.keep_leases();
  for (const auto& one : with_.groups.positions()) {
    if (one.has_lease) committed[one.id] = one.committed;
  }
  with_.network.send(to, topic::standby, make_frame<wire::StandbyFrame>([&](auto root) {
                       root.setSentAt(with_.network.now().count());
                       put_positions(root, committed);
                       root.setAnswerTo(asked_at);
                       if (has_passed) root.setBarrier(barrier);
                     }));
}

void standby_watch::ask(node_number whom, const report& own) {
  const auto ahead = clocks_ahead_.find(whom);
  with_.network.send(whom, topic::standby, make_frame<wire::StandbyFrame>([&](auto root) {
                       root.setSentAt(with_.network.now().count());
                       root.setBarrier(barrier_);
                       auto question = root.initQuestion();
                       if (ahead == clocks_ahead_.end()) return;
                       put_positions(root, *own.held);
                       question.setHasPoint(own.point.has_value());
                       if (own.point) question.setPoint((*own.point + ahead->second).count());
                     }));
}

void standby_watch::on_parted(node_number who, const std::string& address) {
  const auto all = with_.group.members();
  const auto* const other = all ? all->find(who) : nullptr;
  if (other == nullptr) return;
  if (other->is_standby && is_standby()) promoted_address_ = address;
  on_promoted(who);
}

void standby_watch::on_promoted(node_number who) {
  const auto all = with_.group.members();
  const auto* const other = all->find(who);
  if (other == nullptr || who == all->self) return;
  {
    const std::lock_guard guard{mutex_};
    if (std::exchange(reports_[who].is_promoted, true)) return;
  }
  with_.log(severity::warning,
            "the node '" + other->name + "' was promoted, and serves clients in a cluster of its own");
  keep_promoted();
  for (const auto& one : all->members) announce_promoted(one.number);
}

void standby_watch::announce_promoted(node_number to) const {
  for (const auto& one : promoted_standbys()) {
    with_.network.send(to, topic::standby, make_frame<wire::StandbyFrame>([&](auto root) {
                         root.setPromoted(one.number.value);
                       }));
  }
}

// An empty file needs no free block, and cannot be torn.
void standby_watch::keep_promoted() const {
  if (broker_ == nullptr) return;  // `serve` calls this again.
  for (const auto& one : promoted_standbys()) {
    broker_->context().to_committer(
        write_replicas{[file = promoted_file(with_.data_directory, one.number), log = with_.log] {
          if (std::ofstream{file} && sync_directory(file.parent_path())) return;
          log(severity::error, "cannot create " + file.string() +
                                   ": after a restart, this node may serve clients until it learns of the "
                                   "promotion again");
        }});
  }
}

// --- the standby's own lag ---

void standby_watch::on_tick() {
  const auto own = measure();
  const auto all = with_.group.members();
  for (const auto& one : all->members) {
    if (with_.network.has_room(one.number, topic::standby)) ask(one.number, own);
  }
  if (own.point && *own.point >= kept_ + keep_interval) keep(*own.point);
  if (!promoted_address_.empty() && on_site_promoted_) on_site_promoted_(promoted_address_);
}

standby_watch::report standby_watch::measure() {
  positions held{{group_id{}, with_.schema.followed_index()}};
  point_.on_held({}, held[{}]);
  for (const auto& one : with_.groups.positions()) {
    point_.on_held(one.id, one.held);
    held[one.id] = one.held.value_or(0);
  }
  report own{std::move(held), point_.moment()};
  if (!own.point || with_.network.now() - *own.point > unused_after)
    own.point = point_.moment(unused_groups());
  // A copy, or a change that has waited for too long, may be ahead of its causes. The metadata index is not
  // compared, because a standby that restarts without the main site may not know it.
  const auto is_ahead = [this](group_id group) {
    return lacks_causes(applied_stamp(broker_->context(), group), UINT64_MAX);
  };
  if (own.point && std::ranges::any_of(defined_, is_ahead)) own.point.reset();
  const auto self = with_.group.members()->self;
  const std::lock_guard guard{mutex_};
  return reports_[self] = std::move(own);
}

bool standby_watch::awaits_causes(group_id group, const change_ptr& change) {
  const auto stamp = stamp_in(group, change);
  return stamp && (broker_ == nullptr || lacks_causes(stamp, with_.schema.followed_index()));
}

bool standby_watch::lacks_causes(const std::optional<log_stamp>& stamp, std::uint64_t metadata_index) {
  if (!stamp || stamp->cluster != with_.group.members()->cluster.value) return false;
  const auto is_missing = [this](const auto& cause) {
    return with_.groups.awaits_entry(cause.first, cause.second) && defined_.contains(cause.first) &&
           !unused_groups().contains(cause.first);
  };
  return stamp->metadata_index > metadata_index || std::ranges::any_of(stamp->groups, is_missing);
}

const std::set<group_id>& standby_watch::unused_groups() {
  const auto index = with_.schema.followed_index();
  if (std::exchange(unused_at_, index) == index) return unused_;
  unused_ = defined_;
  std::erase_if(unused_, [this](group_id group) { return !broker_->access()->kinds_of(group).empty(); });
  for (const auto& vhost : broker_->vhosts()) {
    const auto where = vhost->snapshot();
    where->for_each_queue([this](const queue_ptr& queue) { unused_.erase(queue->group); });
    where->for_each_exchange([this](const exchange_state& one) { unused_.erase(one.definition.group); });
  }
  return unused_;
}

void standby_watch::keep(time point) {
  kept_ = point;
  auto& node = broker_->context();
  const auto date = node.clock.date() - (with_.network.now() - point).count();
  node.to_committer(write_replicas{[file = with_.data_directory / point_file, date] {
    // The file is not emptied first, so a crash leaves one date or the other.
    std::fstream out{file, std::ios::in | std::ios::out};
    if (!out) out.open(file, std::ios::out);
    out << date << '\n';
  }});
}

// --- promotion ---

bool standby_watch::hears_majority() const {
  const auto all = with_.group.members();
  int surplus = 0;
  for (const auto& one : all->members) {
    const bool is_heard =
        one.number == all->self || (with_.network.is_up(one.number) && with_.groups.hears(one.number));
    if (one.votes) surplus += is_heard ? 1 : -1;
  }
  return surplus > 0;
}

void standby_watch::judge_promotion(bool is_forced, verdict_taker done) {
  with_.network.post([this, is_forced, told = std::move(done)] {
    barrier_ = is_forced ? draw_id() | 1U : 0;
    barrier_passed_at_.clear();
    judge(is_forced, with_.network.now(), [this, told](const result<promotion_verdict>& verdict) {
      barrier_ = 0;
      told(verdict);
    });
  });
}

bool standby_watch::is_after_barrier(time point, time ordered_at) const {
  const auto all = with_.group.members();
  return point > ordered_at && std::ranges::all_of(all->members, [&](const member& one) {
           if (one.is_standby || !with_.network.is_up(one.number)) return true;
           const auto passed = barrier_passed_at_.find(one.number);
           return passed != barrier_passed_at_.end() && point > passed->second;
         });
}

void standby_watch::judge(bool is_forced, time ordered_at, const verdict_taker& done) {
  const bool follows = is_standby(), is_planned = follows && is_forced;
  const auto point = follows ? measure().point : std::nullopt;
  promotion_verdict verdict{lag_of(with_.group.members()->self),
                            is_planned && point && hears_majority() && is_after_barrier(*point, ordered_at)};
  if (hears_majority() && !(is_planned && verdict.has_caught_up)) {
    if (with_.network.now() - ordered_at < (is_planned ? catch_up_wait_max : silence_wait_max))
      return with_.network.after(judge_interval,
                                 [this, is_forced, ordered_at, done] { judge(is_forced, ordered_at, done); });
    if (is_planned)
      return done(
          overloaded("the main site is running, and this standby has not caught up with it in ten seconds: "
                     "try again when `posthorn cluster status` shows little lag, or stop the main site"));
    return done(refused(
        follows ? "the main site is running and has its majority, so there would be two clusters. For a "
                  "planned switch, stop its clients and promote with --force (?force=true)"
                : "this node is not a standby, and its cluster has a majority: there is nothing to promote"));
  }
  if (!is_forced && !follows)
    return done(
        refused("this node is not a standby. If the majority of its cluster is permanently lost, --force "
                "(?force=true) makes it a new cluster with what it has"));
  if (!is_forced && !point)
    return done(
        refused("this standby has no complete copy, so some replicated queues would be empty or have "
                "half a transaction: promote another one, or this one with --force (?force=true)"));
  for (const auto& one : with_.groups.positions()) {
    if (one.is_empty) verdict.empty_groups.push_back(one.id);
  }
  done(verdict);
}

// --- any thread ---

bool standby_watch::is_standby() const {
  const auto all = with_.group.members();
  return all && all->is_standby(all->self);
}

std::vector<member> standby_watch::promoted_standbys() const {
  std::vector<member> out;
  const auto all = with_.group.members();
  if (!all || all->is_standby(all->self)) return out;
  const std::lock_guard guard{mutex_};
  for (const auto& one : all->members) {
    const auto found = reports_.find(one.number);
    if (one.is_standby && found != reports_.end() && found->second.is_promoted) out.push_back(one);
  }
  return out;
}

std::optional<std::string> standby_watch::promoted_standby() const {
  const auto all = promoted_standbys();
  return all.empty() ? std::nullopt : std::optional{all.front().name};
}

standby_lag standby_watch::lag_of(node_number standby) const {
  const auto groups = with_.groups.figures();
  const std::lock_guard guard{mutex_};
  const auto found = reports_.find(standby);
  if (found == reports_.end()) return {};
  const auto& [held, point, is_promoted] = found->second;
  standby_lag lag{.is_promoted = is_promoted};
  if (point) lag.age = std::max(with_.network.now() - *point, time{0});
  if (!held) return lag;
  const auto lacking = [&its = *held](group_id group, std::uint64_t committed) {
    const auto has = its.find(group);
    return committed - (has == its.end() ? 0 : std::min(committed, has->second));
  };
  lag.entries = lacking({}, std::max(schema_committed_, with_.schema.followed_index()));
  for (const auto& one : groups) *lag.entries += lacking(one.id, one.committed);
  return lag;
}

void standby_watch::note_promotion(promotion_figures figures) {
  const std::lock_guard guard{mutex_};
  promotion_ = figures;
}

std::optional<promotion_figures> standby_watch::promotion() const {
  const std::lock_guard guard{mutex_};
  return promotion_;
}

}  // namespace posthorn::cluster

#include "management/peers/backup_source.hpp"

#include "broker/node_context.hpp"
#include "cluster/groups/journal_groups.hpp"
#include "persist/replicas/replica_writer.hpp"
#include "persist/tools/backup_pieces.hpp"

#include <boost/json/serialize.hpp>
#include <boost/json/value.hpp>

#include <algorithm>
#include <charconv>
#include <utility>

namespace posthorn::peers {
namespace {

constexpr std::chrono::seconds hold_time_max{10}, backup_idle_max{60};
constexpr std::chrono::milliseconds backup_look_interval{250};
// A larger answer would hold up the messages of clients on the same link.
constexpr std::size_t answer_size_max = std::size_t{2} << 20;
// A leader that has no lease just now is waited for so often, and so long each time.
constexpr unsigned lease_looks_max = 200;
constexpr std::chrono::milliseconds lease_look_interval{10};

struct pinned_snapshot {
  descriptor pin;  // keeps the files of its segments
  store_snapshot tables;
};

// A snapshot is made in three steps, on two threads:
//
//   the cluster's   notes the groups whose lease this node has. So it has carried out all that they have confirmed.
//   the committer   writes all that waits, and begins to read. So each group stands at one index, and no turn is there in part.
//   the cluster's   takes out those whose lead has ended: their replicas may have been erased meanwhile.
class snapshot_errand : public std::enable_shared_from_this<snapshot_errand> {
public:
  struct outcome {
    std::shared_ptr<const store_snapshot> snapshot;
    std::int64_t clock_ahead = 0;
  };
  // `on_taken` is called on the committer's thread, and then `on_told` on the cluster's.
  snapshot_errand(node_context& node, cluster::cluster_node& part, std::function<void(outcome)> on_taken,
                  backup_source::answer on_told)
      : node_{node}, part_{part}, on_taken_{std::move(on_taken)}, on_told_{std::move(on_told)} {}

  void note_leads(unsigned looks) {
    auto& network = part_.network();
    part_.groups().keep_leases();
    bool lacks_lease = false;
    terms_.clear();
    for (const auto& group : part_.groups().figures()) {
      if (group.leader != node_.number) continue;
      if (part_.groups().lease_end(group.id) > network.now()) {
        terms_[group.id] = group.term;
      } else {
        lacks_lease = true;
      }
    }
    if (lacks_lease && looks < lease_looks_max)
      return network.after(lease_look_interval,
                           [self = shared_from_this(), looks] { self->note_leads(looks + 1); });
    node_.to_committer(write_replicas{[self = shared_from_this()] {
      self->part_.network().post([self, taken = self->take()] { self->tell(taken); });
    }});
  }

private:
  result<void> take() {
    auto& writer = node_.store.replicas().writer();
    const auto report = writer.flush();
    if (!report) return report.error();
    if (auto r = node_.store.empty_log(); !r) return r;
    auto pin = pin_segments(node_.store.files().directory());
    if (!pin) return pin.error();
    auto made = writer.snapshot();
    if (!made) return made.error();
    auto indices = made->read().indices();
    if (!indices) return indices.error();
    // On a full disk the replicas are not whole, and this node hands its leads over.
    if (!report->lacked_room) indices_ = std::move(*indices);
    clock_ahead_ = node_.clock.date_of(0);
    const auto kept = std::make_shared<pinned_snapshot>(pinned_snapshot{std::move(*pin), std::move(*made)});
    on_taken_({{kept, &kept->tables}, clock_ahead_});
    return {};
  }

  void tell(const result<void>& taken) {
    if (!taken) return on_told_(overloaded("cannot take a snapshot of its store: " + taken.error().text));
    boost::json::array replicas;
    const auto damaged = node_.store.replicas().writer().scrub().damaged_groups();
    for (const auto& group : part_.groups().figures()) {
      const auto index = indices_.find(group.id);
      // A replica that is getting its copy has no index.
      if (index == indices_.end() || index->second == 0) continue;
      const auto term = terms_.find(group.id);
      // The backup waits for the successor of a damaged leader.
      const auto can_lead = [this](const auto& one) {
        return one.votes && !one.gets_copy && one.node != node_.number;
      };
      const bool yields =
          damaged.contains(group.id) && std::any_of(group.replicas.begin(), group.replicas.end(), can_lead);
      const bool leads = !yields && term != terms_.end() && term->second == group.term &&
                         part_.groups().lease_end(group.id).count() != 0;
      replicas.push_back(
          boost::json::object{{"group", group.id.value}, {"index", index->second}, {"leads", leads}});
    }
    on_told_(boost::json::serialize(boost::json::object{{"schema_index", part_.schema_index()},
                                                        {"clock_ahead", clock_ahead_},
                                                        {"replicas", std::move(replicas)}}));
  }

  node_context& node_;
  cluster::cluster_node& part_;
  const std::function<void(outcome)> on_taken_;
  const backup_source::answer on_told_;
  std::map<group_id, std::uint64_t> terms_, indices_;
  std::int64_t clock_ahead_ = 0;
};

error report_unreadable_part(node_context& node, std::string_view part, const error& why) {
  group_id group;
  std::from_chars(part.data(), part.data() + part.size(), group.value);
  if (why.code != errc::corrupted || group == group_id{}) return {why.code, "cannot read that: " + why.text};
  node.store.replicas().writer().scrub().note(group, why);
  return {errc::corrupted, "has a damaged replica: " + why.text, error_detail::damaged_replica};
}

error backup_is_gone() {
  return refused("no longer has this backup: it has restarted, or received no request for a minute");
}

}  // namespace

backup_source::~backup_source() {
  desk_->stop();
  part_.hold_outboxes(false);
}

void backup_source::on(http::backup_step step, answer told) {
  desk_->post([this, step = std::move(step), told = std::move(told)] {
    run(step, told);
    end_what_is_over();
  });
}

void backup_source::run(const http::backup_step& step, const answer& told) {
  using enum http::backup_step::action;
  switch (step.what) {
    case hold:
      open(step.backup).held_until = clock::now() + hold_time_max;
      part_.hold_outboxes(true);
      return told(std::string{});
    case snapshot: return take_snapshot(step.backup, told);
    case release: {
      const auto found = backups_.find(step.backup);
      if (found == backups_.end()) return told(backup_is_gone());
      if (std::exchange(found->second.held_until, {}) > clock::now()) return told(std::string{});
      return told(overloaded("resumed its outboxes before all nodes had their snapshots"));
    }
    case http::backup_step::action::read: return told(this->read(step));
    case close: backups_.erase(step.backup); return told(std::string{});
  }
  told(refused("runs an older version, which does not support this backup step"));
}

backup_source::backup& backup_source::open(std::uint64_t id) {
  if (backups_.size() >= backups_max && !backups_.contains(id)) {
    backups_.erase(std::min_element(backups_.begin(), backups_.end(), [](const auto& a, const auto& b) {
      return a.second.asked_at < b.second.asked_at;
    }));
  }
  auto& one = backups_[id];
  one.asked_at = clock::now();
  return one;
}

void backup_source::take_snapshot(std::uint64_t id, const answer& told) {
  open(id);
  const auto keep = [this, id, at = desk_](snapshot_errand::outcome taken) {
    at->post([this, id, taken = std::move(taken)] {
      const auto found = backups_.find(id);
      if (found == backups_.end()) return;
      found->second.snapshot = taken.snapshot;
      found->second.clock_ahead = taken.clock_ahead;
    });
  };
  const auto tell = [told, at = desk_](result<std::string> what) {
    at->post([told, what = std::move(what)] { told(what); });
  };
  part_.network().post(
      [errand = std::make_shared<snapshot_errand>(node_, part_, keep, tell)] { errand->note_leads(0); });
}

result<std::string> backup_source::read(const http::backup_step& step) {
  const auto found = backups_.find(step.backup);
  if (found == backups_.end() || !found->second.snapshot) return backup_is_gone();
  auto& one = found->second;
  one.asked_at = clock::now();
  if (step.offset == 0) {
    auto piece = read_backup_piece(*one.snapshot, step.part, step.place, one.clock_ahead);
    if (!piece) return report_unreadable_part(node_, step.part, piece.error());
    one.piece = std::move(*piece);
  }
  if (step.offset >= one.piece.size()) return refused("has no backup chunk of this size");
  auto out = one.piece.substr(step.offset, answer_size_max);
  if (step.offset + out.size() == one.piece.size()) std::string{}.swap(one.piece);
  return out;
}

void backup_source::end_what_is_over() {
  const auto now = clock::now();
  std::erase_if(backups_, [now](const auto& one) { return now - one.second.asked_at > backup_idle_max; });
  part_.hold_outboxes(std::any_of(backups_.begin(), backups_.end(),
                                  [now](const auto& one) { return one.second.held_until > now; }));
  if (backups_.empty() || std::exchange(has_timer_, true)) return;
  desk_->after(backup_look_interval, [this] {
    has_timer_ = false;
    end_what_is_over();
  });
}

}  // namespace posthorn::peers

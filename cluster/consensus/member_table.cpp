#include "cluster/consensus/member_table.hpp"

#include "cluster/consensus/group_wire.hpp"

#include <algorithm>

namespace posthorn::cluster {
namespace {

constexpr std::ptrdiff_t voters_max = 5;

template <class Rows, class Test>
auto* first_where(Rows& rows, Test test) noexcept {
  const auto found = std::find_if(rows.begin(), rows.end(), test);
  return found == rows.end() ? nullptr : &*found;
}

const replica* replica_with(const replica_set& replicas, store_id store) noexcept {
  return first_where(replicas, [store](const replica& one) { return one.store == store; });
}

}  // namespace

member member_table::row::as_member() const {
  return {number,
          start.store,
          start.name,
          start.address,
          start.incarnation,
          votes,
          start.keeps_queues && !start.is_standby,
          start.protocol,
          start.is_standby};
}

std::string member_table::command(const member_start& start) {
  return make_flat<wire::RosterCommand>(
      [&start](auto root) { to_wire(start, start.is_standby ? root.initStandby() : root.initStart()); });
}

std::string member_table::promotion(const member_start& start, bool is_torn) {
  return make_flat<wire::RosterCommand>([&start, is_torn](auto root) {
    to_wire(start, root.initPromotion());
    root.setIsTorn(is_torn);
  });
}

std::string member_table::command(const proposal_batch& batch) {
  return make_flat<wire::RosterCommand>([&batch](auto root) { to_wire(batch, root.initBatch()); });
}

result<member_table::events> member_table::apply(const group_entry& entry) {
  events made{event_count_ + 1};
  if (!entry.data.empty()) {
    const auto read = read_flat<wire::RosterCommand>(entry.data, [this, &entry, &made](auto root) {
      require_on_wire(root.isStart() || root.isBatch() || root.isStandby() || root.isPromotion(),
                      "a newer version of Posthorn has written it");
      if (root.isStart()) on_start(from_wire(root.getStart()), entry.replicas, made);
      if (root.isStandby()) on_start(from_wire(root.getStandby()), entry.replicas, made);
      if (root.isPromotion()) on_promotion(from_wire(root.getPromotion()), made);
      if (made.started) made.started->is_torn = root.getIsTorn();
      if (root.isBatch()) on_batch(from_wire(root.getBatch()), made);
    });
    if (!read) return read.error();
  }
  if (!entry.replicas.empty()) on_replicas(entry.replicas, made);
  event_count_ += (made.started ? 1U : 0U) + made.removed.size() + made.changes.size();
  return made;
}

void member_table::on_start(member_start start, const replica_set& replicas, events& made) {
  auto* known = first_where(rows_, [&start](const row& one) { return one.start.store == start.store; });
  if (known == nullptr) {
    const auto* admitted = replica_with(replicas, start.store);
    if (admitted == nullptr) return;
    known = &rows_.emplace_back(row{.number = next_number(), .votes = admitted->votes});
  } else if (start.incarnation <= known->start.incarnation) {
    return;
  } else {
    // A forgotten option must not give a standby a vote, and one that is left over must not undo a promotion.
    start.is_standby = known->start.is_standby;
  }
  *known = {std::move(start), known->number, known->votes};
  made.started = known->as_member();
}

void member_table::on_promotion(member_start start, events& made) {
  auto* known = first_where(rows_, [&start](const row& one) { return one.start.store == start.store; });
  require_on_wire(known != nullptr, "a promoted node is not a member");
  *known = {std::move(start), known->number, true};
  made.started = known->as_member();
  made.started->is_promoted = true;
}

void member_table::on_batch(proposal_batch batch, events& made) {
  auto* from = first_where(rows_, [&batch](const row& one) { return one.start.store == batch.store; });
  if (from == nullptr || batch.run != from->start.run || batch.number <= from->batch_taken) return;
  from->batch_taken = batch.number;
  auto before = std::exchange(from->unfinished, {});
  if (batch.continues) batch.parts.front() = std::move(before) + batch.parts.front();
  if (batch.is_unfinished) {
    from->unfinished = std::move(batch.parts.back());
    batch.parts.pop_back();
  }
  made.changes = std::move(batch.parts);
  made.from = from->number;
}

void member_table::on_replicas(const replica_set& replicas, events& made) {
  for (auto& one : rows_) {
    if (const auto* stays = replica_with(replicas, one.start.store)) {
      one.votes = stays->votes;
    } else {
      made.removed.push_back(one.as_member());
      removed_.insert(one.start.store);
    }
  }
  std::erase_if(rows_, [this](const row& one) { return was_removed(one.start.store); });
}

std::string member_table::snapshot() const {
  return make_flat<wire::RosterSnapshot>([this](wire::RosterSnapshot::Builder root) {
    auto list = root.initRows(list_size(rows_));
    for (unsigned i = 0; i < list.size(); ++i) {
      to_wire(rows_[i].start, list[i].initStart());
      list[i].setNumber(rows_[i].number.value);
      list[i].setVotes(rows_[i].votes);
      list[i].setBatchTaken(rows_[i].batch_taken);
      list[i].setUnfinished(as_data(rows_[i].unfinished));
    }
    auto removed = root.initRemoved(list_size(removed_));
    unsigned place = 0;
    for (const auto store : removed_) removed.set(place++, store.value);
    root.setEventCount(event_count_);
  });
}

result<std::string_view> member_table::restore(std::string_view snapshot) {
  *this = {};
  return read_flat<wire::RosterSnapshot>(snapshot, [this](wire::RosterSnapshot::Reader root) {
    for (const auto one : root.getRows()) {
      rows_.push_back({from_wire(one.getStart()),
                       {one.getNumber()},
                       one.getVotes(),
                       one.getBatchTaken(),
                       octets_from(one.getUnfinished())});
    }
    for (const auto store : root.getRemoved()) removed_.insert(store_id{store});
    event_count_ = root.getEventCount();
  });
}

const member_table::row* member_table::find(store_id store) const noexcept {
  return first_where(rows_, [store](const row& one) { return one.start.store == store; });
}

const member_table::row* member_table::find(node_number number) const noexcept {
  return first_where(rows_, [number](const row& one) { return one.number == number; });
}

const member_table::row* member_table::find(std::string_view name) const noexcept {
  return first_where(rows_, [name](const row& one) { return one.start.name == name; });
}

bool member_table::is_standby(store_id store) const noexcept {
  const auto* const known = find(store);
  return known != nullptr && known->start.is_standby;
}

std::uint16_t member_table::common_protocol() const noexcept {
  auto common = member_protocol;
  for (const auto& one : rows_) common = std::min(common, one.start.protocol);
  return common;
}

std::optional<std::string> member_table::too_old_for(store_id self) const {
  std::string names;
  for (const auto& one : rows_) {
    if (one.start.store != self && one.start.protocol < member_protocol_min)
      names += (names.empty() ? "'" : ", '") + one.start.name + "'";
  }
  if (names.empty()) return std::nullopt;
  return std::string{"the cluster has members that are older than "} + member_release_min + " (" + names +
         "): first run " + member_release_min +
         " on all members at the same time, and forget those that are gone";
}

bool member_table::wants_voters() const noexcept {
  return std::count_if(rows_.begin(), rows_.end(), [](const row& one) { return one.votes; }) < voters_max;
}

}  // namespace posthorn::cluster

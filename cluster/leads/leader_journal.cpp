#include "cluster/leads/leader_journal.hpp"

#include "actors/run_here.hpp"
#include "actors/woken_together.hpp"
#include "broker/interfaces/causal_stamps.hpp"
#include "broker/journal/batch_work.hpp"
#include "broker/journal/written_timers.hpp"
#include "broker/queues/writing/batch_encryption.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/queue/parcel_record.hpp"
#include "persist/replicas/group_change.hpp"
#include "persist/replicas/replica_writer.hpp"
#include "persist/store/recent_actors.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::cluster {

namespace {

// One change is written while the next one travels.
constexpr std::size_t under_way_max = 2;
// A small change with this many batches of outboxes travels alone. Parcels, receipts and turns come in one by one,
// and would otherwise make smaller changes: bench/shards.py had 14 turns in each, and has 19.
constexpr std::ptrdiff_t busy_outbox_count = 4;
constexpr std::size_t lone_change_size_max = std::size_t{192} << 10U;
// No batch joins a change that has so many octets.
constexpr std::size_t change_size_max = std::size_t{1} << 20;
// Copying more would hold up the heartbeats on the cluster's thread: 500 MB took it over two seconds.
constexpr std::size_t copied_size_max = std::size_t{4} << 20;
// From this size on, a batch that finds no other waiting is encoded by its writer, which takes one of the five copies
// of each message off the cluster's thread.
constexpr std::size_t encoded_early_min = std::size_t{64} << 10U;
// A batch that may linger waits this long for another one, with which it shares a round of replication.
constexpr std::chrono::milliseconds batch_linger_time{10};

// Larger batches gain little from sharing a frame.
constexpr std::size_t paced_size_max = std::size_t{64} << 10U;

bool is_from_actor(const write_batch& batch) noexcept { return batch.from && !batch.from->path.empty(); }

mailbox_write write_of(write_batch& batch) noexcept {
  return {batch.mailbox, &batch.batch, batch.with ? &batch.with->writes : nullptr};
}

bool is_parcel_for_stream(const write_batch& batch) noexcept {
  if (batch.from || !batch.with || batch.with->parcels.empty()) return false;
  // The batch of a transaction belongs to another mailbox. It keeps its place, and its fences hold the stream back.
  const auto& to = *batch.with->parcels.front().to;
  return to.stream && to.id == batch.mailbox;
}

// Actors and operators read these from the store's tables.
bool is_read_from_tables(const atomic_writes& writes) noexcept {
  return !is_small_turn(writes) || !writes.binned.empty() || !writes.unbinned.empty();
}

// Whoever has the confirm of a new actor's first message finds that actor by its name. Its first state may be in an earlier batch.
bool is_of_new_actor(const write_batch& batch) {
  if (!is_from_actor(batch)) return false;
  const std::lock_guard guard{batch.from->reserved_mutex};
  return !batch.from->is_in_store;
}

// A batch that was made before a queue was removed would bring a part of it back.
void add_removed(const write_batch& batch, std::vector<mailbox_id>& dropped) {
  const auto add = [&dropped](queue_port& port) {
    if (port.path.empty() && port.is_closed()) dropped.push_back(port.id);
  };
  if (batch.from) add(*batch.from);
  if (!batch.with) return;
  for (const auto& one : batch.with->parcels) add(*one.to);
  for (const auto& one : batch.with->erasures) {
    if (one.port) add(*one.port);
  }
}

}  // namespace

std::string leader_journal::change_of(std::span<const mailbox_write> writes,
                                      std::span<const mailbox_id> dropped) const {
  return encoded({.mailboxes = writes, .dropped = dropped, .clock_ahead = with_.node.clock.cluster_ahead()});
}

void leader_journal::write(write_batch batch) {
  encrypt_batch(with_.node, batch);
  const auto size = work_of(batch);
  const bool has_bodies =
      !batch.batch.appends.empty() || segment_growth_of(batch) != 0 ||
      (batch.mailbox == receipts_of(group_) && batch.with && !batch.with->writes.transfers.empty());
  const auto is_alone = [this] {
    const std::lock_guard guard{mutex_};
    return waiting_.empty();
  };
  std::string change;
  if (size > copied_size_max || (size >= encoded_early_min && has_bodies && is_alone())) {
    std::vector writes{write_of(batch)};
    add_foreign_erasures(batch, writes);
    change = change_of(writes, {});
  }
  std::unique_lock held{mutex_};
  if (is_over_) return;
  // A stream has to get a parcel before it shows later sequences of its own, or its readers would pass the parcel by. The courier
  // reserves and writes within one call on the cluster's thread, so no batch with such sequences has been submitted.
  const auto is_of_stream = [](const waiting_batch& one) { return one.what.from && one.what.from->stream; };
  const auto place = is_parcel_for_stream(batch)
                         ? std::find_if(waiting_.begin(), waiting_.end(), is_of_stream)
                         : waiting_.end();
  const bool may_linger = batch.may_linger;
  waiting_.insert(place, {std::move(batch), size, std::move(change)});
  if (!may_linger) return submit_soon(std::move(held));
  if (!std::exchange(is_lingering_, true))
    with_.network.post([self = shared_from_this()] { self->linger(); });
}

void leader_journal::linger() {
  if (is_over_) return;
  with_.network.after(batch_linger_time, [self = shared_from_this()] {
    std::unique_lock held{self->mutex_};
    self->is_lingering_ = false;
    held.unlock();
    self->submit_waiting();
  });
}

void leader_journal::when_leading(std::function<void()> then) {
  const std::lock_guard guard{mutex_};
  if (is_over_) return;
  awaiting_lease_.push_back(std::move(then));
  if (awaiting_lease_.size() == 1) with_.network.post([self = shared_from_this()] { self->check_lease(); });
}

bool leader_journal::has_lease() const { return !is_over_ && with_.network.now() < lease_end_.load(); }

// An idle group submits nothing, so only the question itself renews the answer.
bool leader_journal::is_full() {
  if (!was_full_) return false;
  const std::lock_guard guard{mutex_};
  if (is_over_) return false;
  with_.network.post([self = shared_from_this()] {
    if (!self->is_over_) self->was_full_ = self->with_.groups.is_full(self->group_);
  });
  return true;
}

void leader_journal::check_lease() {
  std::unique_lock held{mutex_};
  if (is_over_) return;
  lease_end_ = with_.groups.lease_end(group_);
  if (awaiting_lease_.empty()) return;
  if (!has_lease()) {
    held.unlock();
    return with_.groups.request_lease(group_);
  }
  const auto ready = std::exchange(awaiting_lease_, {});
  held.unlock();
  for (const auto& then : ready) then();
}

void leader_journal::drop(mailbox_id mailbox) {
  std::unique_lock held{mutex_};
  if (is_over_) return;
  dropped_.push_back(mailbox);
  submit_soon(std::move(held));
}

void leader_journal::submit_soon(std::unique_lock<std::mutex> held) {
  if (std::exchange(is_due_, true)) return;
  held.unlock();
  with_.network.post([self = shared_from_this()] { self->submit_waiting(); });
}

// No mailbox works on after a read that has found damage, if another replica can lead. Otherwise the reader gets the error.
void leader_journal::end_if_damaged() const {
  if (is_over_ || !with_.node.store.replicas().writer().scrub().damaged_groups().contains(group_)) return;
  const auto can_lead = [self = with_.node.number](const group_figures::replica_figures& one) {
    return one.votes && !one.gets_copy && one.node != self;
  };
  for (const auto& group : with_.groups.figures()) {
    if (group.id != group_ || std::none_of(group.replicas.begin(), group.replicas.end(), can_lead)) continue;
    is_over_ = true;
    with_.network.post([&groups = with_.groups, id = group_] { groups.lead_anew(id); });
  }
}

result<std::vector<loaded_message>> leader_journal::load(mailbox_id mailbox,
                                                         const load_request& request) const {
  auto read = with_.node.store.load(mailbox, request);
  if (!read) end_if_damaged();
  if (is_over_) throw lead_is_over{};
  return read;
}

result<recovered_mailbox> leader_journal::survey(mailbox_id mailbox, recovered_mailbox empty) const {
  if (is_over_) return empty;
  const auto up_to = empty.used;
  auto read = with_.node.store.replicas().survey(mailbox, up_to, empty);
  if (read) return read;
  end_if_damaged();
  return is_over_ ? std::move(empty) : std::move(read);
}

// The caller holds the mutex.
bool leader_journal::has_only_small_turns() const {
  std::size_t size = 0;
  for (const auto& one : waiting_) {
    size += one.size;
    if (size > paced_size_max || !is_from_actor(one.what)) return false;
  }
  return !waiting_.empty() && dropped_.empty();
}

bool leader_journal::has_turns(const std::vector<sent_batch>& change) {
  return std::ranges::any_of(change, is_from_actor, &sent_batch::what);
}

void leader_journal::await_other_groups() {
  if (std::exchange(awaits_pacer_, true)) return;
  pacer_.wait([self = shared_from_this()] {
    self->awaits_pacer_ = false;
    self->submit_waiting(/*may_wait=*/false);
  });
}

void leader_journal::submit_waiting(bool may_wait) {
  while (!is_over_ && under_way_.size() < (travels_alone_ ? 1 : under_way_max) &&
         with_.groups.can_submit(group_)) {
    std::unique_lock held{mutex_};
    if (may_wait && pacer_.is_crowded() && has_only_small_turns()) return await_other_groups();
    std::vector<waiting_batch> batches;
    batches.reserve(waiting_.size());
    // Drops go first and alone: a change drops last, and an outbox may have been used again.
    for (std::size_t size = 0; dropped_.empty() && !waiting_.empty() && size < change_size_max;
         waiting_.pop_front()) {
      if (!batches.empty() && waiting_.front().size > copied_size_max) break;
      size += waiting_.front().size;
      batches.push_back(std::move(waiting_.front()));
    }
    auto dropped = std::exchange(dropped_, {});
    is_due_ = !batches.empty() || !dropped.empty();
    if (!is_due_) return;
    held.unlock();
    submit(std::move(batches), std::move(dropped));
  }
}

// On a full disk, new messages, turns and appends to segments go back to their mailboxes, and what makes room is written.
void leader_journal::submit(std::vector<waiting_batch> batches, std::vector<mailbox_id> dropped) {
  const bool is_full = with_.groups.is_full(group_);
  was_full_ = is_full;
  std::vector<sent_batch> sent;
  sent.reserve(batches.size());
  std::vector<mailbox_write> writes;
  writes.reserve(batches.size());
  for (auto& waiting : batches) {
    auto& one = waiting.what;
    const bool goes_back = is_full && one.from;
    if (goes_back && one.with && (one.with->writes.has_turn() || segment_growth_of(one) != 0)) {
      // Later batches may have messages for a new actor, so its creation takes the place of its first turn.
      if (one.with->creation)
        writes.push_back(write_of(sent.emplace_back(sent_batch{one.from->take_creation(*one.with)}).what));
      one.from->post(journal_unwritten{std::move(one.batch)});
      continue;
    }
    add_removed(one, dropped);
    auto& [what, held_back] = sent.emplace_back(sent_batch{std::move(one)});
    // A turn may have handled a message that was never written. The record of that publish also lists the new messages.
    if (goes_back && !(what.batch.moves && !what.from->path.empty()))
      held_back = std::exchange(what.batch.appends, {});
    // A link's parcel lists only written messages, and must go on so that the queue can drain.
    if (!held_back.empty() && what.with)
      std::erase_if(what.with->writes.records,
                    [](const auto& record) { return record.key != parcel_record_key; });
    writes.push_back(write_of(what));
    add_foreign_erasures(what, writes);
  }
  // Damage may have ended the journal meanwhile. Its ports close then, although their queues were not removed.
  if (is_over_ || (writes.empty() && dropped.empty())) return;
  const bool is_encoded =
      !is_full && dropped.empty() && batches.size() == 1 && !batches.front().change.empty();
  // The stamp is the last write of its change. It precedes a change that is already encoded.
  const auto stamp = next_stamp();
  if (!stamp.records.empty()) {
    writes.push_back({receipts_of(group_), nullptr, &stamp});
    if (is_encoded) {
      under_way_.emplace_back();
      with_.groups.submit(group_, change_of(std::span{writes}.last(1), {}));
    }
  }
  auto change = is_encoded ? std::move(batches.front().change) : change_of(writes, dropped);
  with_.node.counters.bytes_written->inc(static_cast<std::int64_t>(change.size()));
  const auto is_of_outbox = [](const mailbox_write& one) { return is_outbox_for_actors(one.mailbox); };
  travels_alone_ = change.size() < lone_change_size_max &&
                   std::count_if(writes.begin(), writes.end(), is_of_outbox) >= busy_outbox_count;
  if (has_turns(under_way_.emplace_back(std::move(sent)))) pacer_.on_submitted();
  with_.groups.submit(group_, std::move(change));
}

// Has no record unless the node has enabled stamps or heard one since the last change.
atomic_writes leader_journal::next_stamp() {
  atomic_writes out;
  const auto& stamps = *with_.node.stamps;
  const auto count = stamps.heard_count();
  if (std::exchange(stamped_count_, count) == count) return out;
  out.records.push_back({receipts_of(group_), std::string{stamp_record_key}, stamps.stamp_to_store()});
  return out;
}

void leader_journal::on_committed() {
  auto committed = std::move(under_way_.front());
  under_way_.pop_front();
  if (has_turns(committed)) pacer_.on_committed();
  with_.node.counters.commits->inc();
  std::vector<sent_batch> later;
  {
    const run_here mailboxes{with_.node.system};
    const woken_together others;
    for (auto& one : committed) {
      const bool may_overtake = !later.empty() || !unreadable_.empty();
      if ((one.what.with && is_read_from_tables(one.what.with->writes)) ||
          (may_overtake && is_of_new_actor(one.what))) {
        later.push_back(std::move(one));
      } else {
        answer(one);
      }
    }
  }
  if (!later.empty()) {
    unreadable_.push_back(std::move(later));
    with_.replicas.when_readable(group_, [self = shared_from_this()] {
      if (self->is_over_) return;
      auto all = std::move(self->unreadable_.front());
      self->unreadable_.pop_front();
      const woken_together mailboxes;
      for (auto& one : all) self->answer(one);
    });
  }
  submit_waiting();
}

void leader_journal::answer(sent_batch& sent) const {
  auto& node = with_.node;
  auto& batch = sent.what;
  node.tracer.on_written(batch, true);
  node.counters.messages_written->inc(static_cast<std::int64_t>(
      batch.batch.appends.size() + (batch.with ? batch.with->writes.transfers.size() : 0)));
  const bool has_timers = batch.with && note_written_timers(node, batch.with->writes.timers);
  if (batch.with) batch.with->hand_over();
  if (!sent.held_back.empty()) {
    batch.from->post(journal_unwritten{{std::move(sent.held_back), {}}, true});
  } else if (batch.from) {
    batch.from->post(journal_written{});
  }
  if (batch.when_written) batch.when_written();
  if (has_timers) node.on_reminders();
}

void leader_journal::end() {
  for (const auto& change : std::exchange(under_way_, {})) {
    if (has_turns(change)) pacer_.on_abandoned();
  }
  unreadable_.clear();
  std::deque<waiting_batch> unwritten;
  std::vector<std::function<void()>> unanswered;
  const std::lock_guard guard{mutex_};
  is_over_ = true;
  unwritten.swap(waiting_);
  unanswered.swap(awaiting_lease_);
}

}  // namespace posthorn::cluster

#include "broker/journal/committer.hpp"

#include "actors/run_here.hpp"
#include "actors/woken_together.hpp"
#include "base/fault_injection.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/journal/batch_work.hpp"
#include "broker/journal/commit_share.hpp"
#include "broker/journal/disk_watch.hpp"
#include "broker/journal/event_digest.hpp"
#include "broker/journal/segment_thread.hpp"
#include "broker/journal/written_timers.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "broker/telemetry/failure_streak.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/queue/batch_annotations.hpp"
#include "mailbox/queue/transaction_records.hpp"
#include "persist/replicas/replica_writer.hpp"
#include "persist/segments/topic_mailboxes.hpp"

#include <pthread.h>

#include <algorithm>
#include <chrono>
#include <deque>
#include <iterator>
#include <thread>

namespace posthorn {

namespace {

// How many records of pending erasures one transaction erases: two milliseconds of work, so that nobody waits longer for it.
constexpr std::size_t erasure_slice = 2000;
constexpr std::chrono::seconds disk_watch_interval{1};
constexpr std::chrono::seconds watch_interval_simulated{60};  // a test may let a month pass
constexpr std::uint64_t watch_tick = 1, erasure_tick = 2, record_tick = 3, commit_tick = 4;
// Times that the disk is looked at while uploads wait for others that do not go on.
constexpr unsigned upload_looks_max = 5;
// An event of the tree waits so long for a commit that has something else to write.
constexpr auto record_delay = std::chrono::milliseconds{200};
constexpr auto company_delay_max = std::chrono::milliseconds{1};
constexpr int waits_alone_max = 3;
// A turn leads to the next commits of the same caller: a message, its turn, a reply. This many commits after a turn
// wait for no company, unless a recent commit had a crowd of batches.
constexpr unsigned commits_after_turn = 4;
constexpr std::size_t crowd_min = 16;
// While turns keep coming, only one of this many checks empties the log, because callers wait for that transaction.
constexpr unsigned checks_per_busy_log = 5;
// The actor of a mailbox is run at once when its batch is on disk, if that is no larger than this: a few small messages.
constexpr std::size_t brief_work_max = std::size_t{16} << 10;
// The store counts as shared until nobody but one mailbox wrote for so long.
constexpr auto sharing_is_over = std::chrono::milliseconds{100};
// Appends to segments skip the segment thread up to these sizes, for one batch and for one commit. They then
// share one sync of the store's log.
constexpr std::size_t direct_append_max = std::size_t{48} << 10U,
                      direct_appends_max = std::size_t{192} << 10U;
// A deleted partition may still send a batch. It is remembered for this many checks of the disk.
constexpr unsigned removed_checks_max = 600;

// A transaction counts as a batch of its first queue, so that it does not wait for that queue's own batches.
mailbox_id main_mailbox_of(const write_batch& batch) noexcept {
  if (batch.mailbox != receipts_of({}) || !batch.with) return batch.mailbox;
  if (!batch.with->writes.transfers.empty()) return batch.with->writes.transfers.front().to;
  return batch.with->erasures.empty() ? batch.mailbox : batch.with->erasures.front().mailbox;
}

// No later batch depends on such a batch before it is written.
bool is_from_transaction_manager(const write_batch& batch) {
  return batch.mailbox == receipts_of({}) && batch.with &&
         std::ranges::all_of(batch.with->writes.records,
                             [](const auto& one) { return is_transaction_key(one.key); });
}

}  // namespace

class committer_logic {
public:
  explicit committer_logic(node_context& node) : node_{node} {}

  void begin(worker_actor::pointer self, bool after_failure) {
    self_ = self;
    if (node_.simulated == nullptr) ::pthread_setname_np(::pthread_self(), "committer");
    if (after_failure) {
      // Whoever waits for the batch that it was writing would wait for ever, and the store is whole.
      node_.on_fatal("an internal error stopped the committer of the store");
    }
    is_wake_armed_ = erasing_ = recording_ = finishing_ = deferred_ = no_room_ = false;
    on_idle();
    on_watch_disk();
  }

  void on(committer_message& message) {
    std::visit([this](auto& m) { handle(m); }, message);
  }
  void discard(committer_message&) {}
  void on_down(const caf::down_msg&) {}
  void on_tick(const tick& t) {
    if (t.number == watch_tick) {
      on_watch_disk();
    } else if (t.number == deferred_writes::tick_number) {
      is_wake_armed_ = false;
      wake_deferred();
    } else if (t.number == record_tick) {
      recording_ = false;
      commit(true);
    } else if (t.number == commit_tick) {
      deferred_ = false;
      take_in();
      if (finishing_ && node_.simulated == nullptr) return on_idle();
      commit();
    } else {
      on_erase_pending();
    }
  }
  // Everything that has come is one commit, as far as commit_share allows.
  void on_idle() {
    if (node_.simulated != nullptr && !finishing_) {
      // In one thread, nobody else would ever run between the receipt of a batch and its commit.
      if (!batches_.empty() && !std::exchange(deferred_, true)) self_->send(self_, tick{commit_tick});
      if (!deferred_) commit();
      return;
    }
    if (!finishing_) wait_for_company();
    take_in();
    if (!finishing_) return commit();
    segments_.finish();
    take_from_segments();
    retry_transactions();
    do {
      commit(true);
    } while (!batches_.empty() && !no_room_);
    stop_unless_room(node_.store.empty_log());
    stop_unless_room(node_.store.replicas().writer().flush());
    self_->quit();
  }

private:
  struct waiting {
    explicit waiting(write_batch&& b, std::vector<std::uint64_t> written_ahead = {})
        : batch{std::move(b)}, work{work_of(batch)}, checksums{std::move(written_ahead)} {
      if (!checksums.empty()) work -= segment_growth_of(batch);
      if (work > commit_share::work_max) parts = part_count_of(batch);
    }

    [[nodiscard]] bool is_large() const noexcept {
      return work > commit_share::small_max || parts_done < parts;
    }

    write_batch batch;
    std::size_t work;  // that is left to do for it
    // The messages of a batch that is too large for one commit are written ahead of it, in so many parts.
    std::size_t parts = 0, parts_done = 0;
    std::vector<std::uint64_t> checksums;  // see `mailbox_write::log_checksums`
  };

  void handle(write_batch& message) {
    if (node_.faults.confirm_before_commit && message.from) message.from->post(journal_written{});
    if (node_.faults.confirm_before_commit && message.mailbox == receipts_of({}) && message.when_written)
      std::exchange(message.when_written, nullptr)();
    const auto size = segment_growth_of(message);
    if (size > direct_append_max || direct_size_ + size > direct_appends_max ||
        segments_.has_batch_of(message.mailbox))
      return segments_.write(std::move(message));
    direct_size_ += size;
    batches_.push_back(waiting{std::move(message)});
  }

  void take_from_segments() {
    for (auto& [batch, checksums] : segments_.take_written()) {
      if (checksums) {
        batches_.push_back(waiting{std::move(batch), std::move(*checksums)});
        continue;
      }
      stop_unless_room(checksums);
      node_.counters.commit_failures->inc();
      disk_.on_no_room();
      give_back(std::move(batch));
    }
  }

  void handle(write_topology& message) { topologies_.push_back(std::move(message)); }
  void handle(write_access& message) { accesses_.push_back(std::move(message)); }
  void handle(record_event& message) {
    std::uint64_t last = node_.last_event;
    auto event = message.event.path.starts_with('/')
                     ? digest_.add(std::move(message.event), message.group, last)
                     : node_digest_.add(std::move(message.event), message.group, last);
    node_.last_event = last;
    const auto known = std::find_if(events_.rbegin(), events_.rend(),
                                    [&](const tree_event& each) { return each.number == event.number; });
    if (known != events_.rend())
      *known = std::move(event);
    else
      events_.push_back(std::move(event));
    if (std::exchange(recording_, true)) return;
    self_->delayed_send(self_, record_delay, tick{record_tick});
  }
  void handle(write_replicas& message) {
    message.work();
    erase_pending_later();
  }
  void handle(finish_committer&) { finishing_ = true; }

  // All that waits for this actor: its shell hands over so many at a time, and a small batch behind them would wait for
  // another commit.
  void take_in() {
    auto& port = *node_.committer;
    while (auto* message = port.in.next()) {
      on(*message);
      port.in.done();
      port.status.handled.fetch_add(1, std::memory_order_relaxed);
    }
  }

  // Few messages at a time cost mostly their sync and the threads that wake for it. So while several mailboxes write a little,
  // each now and then, their commits begin so far apart that some share one.
  void wait_for_company() {
    has_waited_ = false;
    if (last_work_ > commit_share::small_max || begun_at_ - several_at_ > sharing_is_over ||
        begun_at_ < alone_until_) {
      return;
    }
    if (prompt_commits_left_ != 0 && begun_at_ - crowded_at_ > sharing_is_over) {
      if (!batches_.empty()) --prompt_commits_left_;
      return;
    }
    std::this_thread::sleep_until(begun_at_ + company_delay_max);
    has_waited_ = true;
  }
  // Who asks one mailbox after another, each time when the last one has answered, has no company, and is not to wait for it.
  void note_company(std::chrono::steady_clock::time_point now) {
    if (!std::exchange(has_waited_, false)) return;
    waits_alone_ = writing_.size() > 1 ? 0 : waits_alone_ + 1;
    if (waits_alone_ < waits_alone_max) return;
    waits_alone_ = 0;
    alone_until_ = now + sharing_is_over;
  }

  void note_turn() {
    had_turn_ = true;
    prompt_commits_left_ = commits_after_turn;
    if (writing_.size() >= crowd_min) crowded_at_ = begun_at_;
  }

  void choose() {
    const auto large =
        std::count_if(batches_.begin(), batches_.end(), [](const waiting& w) { return w.is_large(); });
    const auto small = static_cast<std::ptrdiff_t>(batches_.size()) - large;
    if (large == 0 || (small == 0 && topologies_.empty()) || std::exchange(large_waited_, true)) {
      return choose(commit_share::large_ones::go, large);
    }
    choose(commit_share::large_ones::wait, 0);
    // Small ones may stand behind large ones, for the sake of an order.
    if (writing_.empty() && topologies_.empty()) choose(commit_share::large_ones::go, large);
  }

  // Thousands may wait, so those are not touched that stand behind the last one that could go.
  void choose(commit_share::large_ones what, std::ptrdiff_t large_count) {
    if (what == commit_share::large_ones::go) large_waited_ = false;
    commit_share share{what};
    std::vector<waiting> left;
    for (; !batches_.empty() && (large_count > 0 || share.has_room_for_small()); batches_.pop_front()) {
      auto& w = batches_.front();
      large_count -= w.is_large() ? 1 : 0;
      // A transaction's acks free space, so they overtake the batches that wait for space.
      const bool overtakes = node_.disk_low && !w.is_large() && is_from_transaction_manager(w.batch) &&
                             w.batch.with->writes.transfers.empty();
      const bool ordered = !overtakes && (w.batch.with || !w.batch.from);
      switch (
          share.offer(overtakes ? mailbox_id{} : w.batch.mailbox, w.work, ordered, w.parts_done < w.parts)) {
        case commit_share::answer::whole: writing_.push_back(std::move(w)); break;
        case commit_share::answer::part: divide(w); [[fallthrough]];
        case commit_share::answer::wait: left.push_back(std::move(w)); break;
      }
    }
    put_in_front(std::move(left));
  }

  void put_in_front(std::vector<waiting> older) {
    std::move(older.rbegin(), older.rend(), std::front_inserter(batches_));
  }

  // The next parts of its messages are in this commit. Until the last commit, which has the messages themselves, none of
  // it is there for anyone who reads.
  void divide(waiting& w) {
    auto done = w.parts_done, left = parts_at_once;
    each_message(w.batch, [&](mailbox_id mailbox, sequence at, const envelope& message) {
      const std::size_t count = part_count(message);
      const auto skipped = std::min(done, count);
      const auto taken = std::min(count - skipped, left);
      done -= skipped;
      left -= taken;
      if (taken == 0) return;
      parts_.push_back({mailbox, at, &message, static_cast<std::uint32_t>(skipped + 1),
                        static_cast<std::uint32_t>(taken)});
      w.parts_done += taken;
    });
    w.work -= std::min(w.work, (parts_at_once - left) * 4096);
  }

  // Messages of which parts were written, while their batches are not whole: these parts have to go again.
  std::vector<std::pair<mailbox_id, sequence>> unfinished() const {
    std::vector<std::pair<mailbox_id, sequence>> out;
    const auto add = [&](const waiting& w) {
      if (w.parts_done == 0) return;
      each_message(w.batch, [&](mailbox_id mailbox, sequence at, const envelope& message) {
        if (part_count(message) != 0) out.emplace_back(mailbox, at);
      });
    };
    std::for_each(batches_.begin(), batches_.end(), add);
    std::for_each(writing_.begin(), writing_.end(), add);
    return out;
  }

  void commit(bool with_events_only = false) {
    if (batches_.empty() && topologies_.empty() && accesses_.empty() &&
        (events_.empty() || !with_events_only)) {
      return;
    }
    no_room_ = false;
    choose();
    direct_size_ = 0;
    std::uint64_t segment_growth = 0;
    std::vector<mailbox_write> writes;
    writes.reserve(writing_.size());
    for (auto& w : writing_) {
      auto& b = w.batch;
      writes.push_back({b.mailbox, &b.batch, b.with ? &b.with->writes : nullptr, w.parts != 0});
      if (!b.with) continue;
      segment_growth += segment_growth_of(b);
      writes.back().log_checksums = w.checksums;
      writes.back().is_removed = removed_partitions_.contains(b.mailbox);
      if (writes.back().is_removed) node_.store.take_back(b.with->writes.logs);
    }
    for (auto& w : writing_) add_foreign_erasures(w.batch, writes);
    std::vector<store::topology_write> topologies;
    topologies.reserve(topologies_.size());
    for (const auto& t : topologies_) topologies.push_back({t.from->name(), t.changes, t.erased_later});
    access_records_.clear();
    for (auto& a : accesses_) {
      access_records_.insert(access_records_.end(), std::make_move_iterator(a.records.begin()),
                             std::make_move_iterator(a.records.end()));
    }

    const auto begin = std::chrono::steady_clock::now();
    begun_at_ = begin;
    note_company(begin);
    last_work_ = 0;
    for (const auto& w : writing_) {
      last_work_ += w.work;
      const auto mailbox = main_mailbox_of(w.batch);
      if (std::exchange(last_mailbox_, mailbox) != mailbox) several_at_ = begin;
    }
    note_sharing(begin);
    node_.reached("commit.begun");
    const auto growth = growth_now();
    disk_.on_growth(growth + segment_growth);
    const auto written = growth == 0 || node_.store.has_room_for(growth)
                             ? write(writes, topologies)
                             : result<void>{overloaded("the disk is nearly full: new messages must wait")};
    const auto seconds = std::chrono::duration<double>(std::chrono::steady_clock::now() - begin).count();
    node_.counters.commit_seconds->observe(seconds);
    if (written) {
      node_.reached("commit.done");
      events_.clear();
      answer_written();
      forget_removed();
      if (node_.removals_wait) disk_.on_removals(true);
    } else if (written.error().code == errc::overloaded) {
      node_.counters.commit_failures->inc();
      no_room_ = true;
      put_off_events();
      commit_without_room(topologies, writes);
    } else {
      node_.on_store_failure("cannot write to the store: " + written.error().text);
    }
    if (std::exchange(reminded_, false) && node_.on_reminders) node_.on_reminders();
    writing_.clear();
    topologies_.clear();
    accesses_.clear();
    access_records_.clear();
    parts_.clear();
    const bool has_more = !batches_.empty();
    no_room_ = no_room_ && !has_more;
    put_in_front(std::exchange(again_, {}));
    erase_pending_later();
    // A batch that found no room is tried again with whatever comes next, or in a while.
    if (has_more && !std::exchange(deferred_, true)) {
      self_->send(self_, tick{commit_tick});
    }
  }

  // Events are the first to give way. Some of the node's own wait for room, since they tell what the low disk has cost.
  void put_off_events() {
    constexpr std::size_t put_off_max = 64;
    for (auto& event : std::exchange(events_, {})) {
      if (!event.path.starts_with('/') && put_off_.size() < put_off_max) put_off_.push_back(std::move(event));
    }
  }

  // A mailbox has one batch under way at a time. In a simulation, nothing may depend on the time that really passes.
  void note_sharing(std::chrono::steady_clock::time_point now) {
    if (node_.simulated != nullptr) return;
    if (writing_.size() + batches_.size() + topologies_.size() > 1) shared_at_ = now;
    const bool shared = now - shared_at_ < sharing_is_over;
    if (node_.is_store_shared.load(std::memory_order_relaxed) != shared) node_.is_store_shared = shared;
  }

  // What a removed queue still had to write would stay in the store, behind its erasure, until the next start.
  void forget_removed() {
    for (const auto& t : topologies_) {
      for (const auto& change : t.changes) {
        const auto* removed = std::get_if<queue_removed>(&change);
        if (removed != nullptr && is_topic_mailbox(*removed->queue))
          removed_partitions_[removed->queue->id] = disk_check_count_;
        if (removed == nullptr || removed->into_bin) continue;
        for (auto& w : batches_) {
          if (w.batch.mailbox != removed->queue->id || !w.batch.from || w.batch.with) continue;
          w.batch.batch.appends.clear();
          w.batch.batch.erasures.clear();
          w.batch.batch.counts.clear();
          w = waiting{std::move(w.batch)};
        }
      }
    }
  }

  result<void> write(std::span<const mailbox_write> writes,
                     std::span<const store::topology_write> topologies) {
    if (node_.faults.commit_delay.count() != 0) std::this_thread::sleep_for(node_.faults.commit_delay);
    if (!node_.faults.split_turn) {
      return node_.store.commit({.mailboxes = writes,
                                 .topologies = topologies,
                                 .events = events_,
                                 .parts = parts_,
                                 .access = access_records_});
    }
    // The defect by which tests prove that they notice.
    std::vector<mailbox_write> first, second;
    std::vector<atomic_writes> states(writes.size()), sent(writes.size());
    for (std::size_t i = 0; i < writes.size(); ++i) {
      first.push_back(writes[i]);
      if (writes[i].with == nullptr) continue;
      states[i] = sent[i] = *writes[i].with;
      states[i].transfers.clear();
      sent[i].states.clear();
      first.back().with = &states[i];
      second.push_back({writes[i].mailbox, nullptr, &sent[i]});
    }
    if (auto r = node_.store.commit({.mailboxes = first,
                                     .topologies = topologies,
                                     .events = events_,
                                     .parts = parts_,
                                     .access = access_records_});
        !r)
      return r;
    return node_.store.commit({.mailboxes = second});
  }

  void answer_written() {
    node_.counters.commits->inc();
    const run_here mailboxes{node_.system, last_work_ <= brief_work_max * writing_.size()};
    const woken_together others;
    for (auto& w : writing_) answer(w.batch);
    for (const auto& t : topologies_) t.from->post(topology_written{});
    for (const auto& a : accesses_) a.from->post(access_written{});
  }

  // All of it is on disk; or all but its new messages, which go back to whoever sent them.
  void answer(write_batch& b, bool without_appends = false) {
    node_.tracer.on_written(b, !without_appends);
    if (b.with) {
      const auto& with = b.with->writes;
      node_.counters.messages_written->inc(static_cast<std::int64_t>(with.transfers.size()));
      reminded_ = reminded_ || note_written_timers(node_, with.timers);
      if (with.changes_actors()) note_turn();
      b.with->hand_over();
    }
    node_.reached("commit.handed_over");
    if (without_appends && !b.batch.appends.empty()) {
      journal_batch rest;
      rest.appends = std::move(b.batch.appends);
      b.from->post(journal_unwritten{std::move(rest), true});
    } else {
      auto bytes = static_cast<std::int64_t>(segment_growth_of(b));
      for (const auto& a : b.batch.appends) bytes += static_cast<std::int64_t>(a.message->bytes().size());
      node_.counters.bytes_written->inc(bytes);
      node_.counters.messages_written->inc(static_cast<std::int64_t>(b.batch.appends.size()));
      if (!node_.faults.confirm_before_commit && b.from) b.from->tell_written();
    }
    if (b.when_written) b.when_written();
  }

  // The commit of now may make the store larger by so many octets. A batch that goes in parts counts with all parts that are
  // still to come. 0: there is nothing new.
  std::uint64_t growth_now() const {
    std::uint64_t growth = 0;
    const auto add = [&](mailbox_id, sequence, const envelope& message) { growth += growth_of(message); };
    for (const auto& w : writing_) {
      if (w.parts_done == 0) each_message(w.batch, add);
      growth += 2 * annotations_size_of(w.batch.batch);
      if (w.batch.with) {
        const auto& with = w.batch.with->writes;
        for (const auto& s : with.states) growth += growth_of_record + s.now.state.size();
        for (const auto& e : with.events) growth += growth_of_record + e.bytes.size();
        for (const auto& e : with.entries) growth += growth_of_record + e.entry.value.size();
        for (const auto& r : with.records) growth += 2 * (r.key.size() + r.value.size());
        if (segment_growth_of(w.batch) != 0) growth += growth_of_record;
      }
    }
    for (const auto& w : batches_) {
      if (w.parts_done != 0) growth += w.work;
    }
    return growth + growth_of_record * (topologies_.size() + access_records_.size() + events_.size() / 8);
  }

  static bool waits_for_room(const write_batch& b) {
    if (!b.with) return false;
    // A call's result and the erasure of its request both wait.
    if (b.from && !b.with->erasures.empty()) return true;
    // That something was seen is written with what was seen, or a second try would be taken for a repetition.
    return (!b.with->writes.seen.empty() && !b.batch.appends.empty()) || segment_growth_of(b) != 0;
  }

  // What frees room is written all the same: it has a reserve of its own. New messages go back to whoever sent them, and come
  // again; so does what takes more than it gives.
  void commit_without_room(std::span<const store::topology_write> topologies,
                           std::span<const mailbox_write> all) {
    disk_.on_no_room();
    if (!topologies.empty() || !access_records_.empty()) {
      const auto defined =
          node_.store.commit_definitions({.topologies = topologies, .access = access_records_});
      stop_unless_room(defined);
      const auto why = defined ? std::nullopt : std::optional{defined.error()};
      for (const auto& t : topologies_) t.from->post(topology_written{why});
      for (const auto& a : accesses_) a.from->post(access_written{why});
      if (defined) forget_removed();
    }
    stop_unless_room(node_.store.erase_unfinished(unfinished()));
    std::vector<mailbox_write> writes;
    std::vector<std::size_t> positions;
    for (std::size_t i = 0; i < writing_.size(); ++i) {
      const auto& b = writing_[i].batch;
      positions.push_back(writes.size());
      auto& w = writes.emplace_back();
      if (waits_for_room(b)) continue;
      w = all[i];
      w.parts_are_there = false;
      w.is_removed = removed_partitions_.contains(w.mailbox);
      add_foreign_erasures(b, writes);
    }
    const auto done = node_.store.relieve(writes);
    stop_unless_room(done);
    bool is_kept = true;
    for (std::size_t i = 0; i < writing_.size(); ++i) {
      auto& b = writing_[i].batch;
      if (done && (*done)[positions[i]] && !waits_for_room(b)) {
        answer(b, true);
        continue;
      }
      // A turn that has to wait leaves everything as it was.
      is_kept = is_kept && (b.batch.erasures.empty() || (b.with && b.with->writes.has_turn()) ||
                            segment_growth_of(b) != 0);
      give_back(std::move(b));
    }
    disk_.on_removals(is_kept);
    // A batch that was begun in parts goes back as a whole.
    std::deque<waiting> left;
    for (auto& w : batches_) {
      if (w.parts_done != 0) {
        give_back(std::move(w.batch));
      } else {
        left.push_back(std::move(w));
      }
    }
    batches_ = std::move(left);
  }

  void give_back(write_batch&& b) {
    if (b.with) node_.store.take_back(b.with->writes.logs);
    if (b.with && b.with->creation) again_.push_back(waiting{b.from->take_creation(*b.with)});
    if (is_from_transaction_manager(b) && !b.with->writes.transfers.empty()) {
      blocked_transactions_.emplace_back(std::move(b));
    } else if (!b.from) {
      again_.push_back(waiting{std::move(b)});
    } else {
      b.from->post(journal_unwritten{std::move(b.batch)});
    }
  }

  void retry_transactions() {
    for (auto& one : std::exchange(blocked_transactions_, {})) batches_.push_back(std::move(one));
  }

  template <class T>
  void stop_unless_room(const result<T>& written) {
    if (!written && written.error().code != errc::overloaded)
      node_.on_store_failure("cannot write to the store: " + written.error().text);
  }

  void wake_deferred() {
    if (is_wake_armed_) return;
    const woken_together queues;
    is_wake_armed_ = node_.deferred.wake_due(node_.now());
    if (is_wake_armed_)
      self_->delayed_send(self_, deferred_writes::interval, tick{deferred_writes::tick_number});
  }

  void erase_pending_later() {
    segments_.unlink_dropped();
    if (erasing_ || !node_.store.has_pending_erasures()) return;
    erasing_ = true;
    self_->send(self_, tick{erasure_tick});
  }

  void on_erase_pending() {
    erasing_ = false;
    const auto erased = node_.store.erase_pending(erased_at_once_);
    if (erased) {
      erased_at_once_ = std::min(erasure_slice, erased_at_once_ * 2);
      erase_pending_later();
    } else if (erased.error().code == errc::overloaded) {
      // The fewer it erases, the less room it takes first.
      erasing_ = true;
      if (erased_at_once_ > 1) {
        erased_at_once_ = std::max<std::size_t>(1, erased_at_once_ / 4);
        self_->send(self_, tick{erasure_tick});
      } else {
        self_->delayed_send(self_, disk_watch_interval, tick{erasure_tick});
      }
    } else {
      node_.on_store_failure("cannot write to the store: " + erased.error().text);
    }
  }

  void on_watch_disk() {
    const bool is_seldom = node_.simulated != nullptr && node_.others == nullptr;
    self_->delayed_send(self_, is_seldom ? watch_interval_simulated : disk_watch_interval, tick{watch_tick});
    wake_deferred();  // Its timer may have ended with a predecessor.
    node_.store.forget_dead_readers();
    ++disk_check_count_;
    std::erase_if(removed_partitions_,
                  [this](const auto& one) { return disk_check_count_ - one.second > removed_checks_max; });
    node_.ciphertexts.sweep();
    node_.publishes.look_around();
    node_.uploads.look_around(upload_looks_max);
    retry_transactions();
    commit();  // what found no room before
    if (node_.has_unreported_timers.exchange(false) && node_.on_reminders) node_.on_reminders();
    const bool is_busy = std::exchange(had_turn_, false) && !node_.disk_low && node_.simulated == nullptr;
    if (!is_busy || disk_check_count_ % checks_per_busy_log == 0) stop_unless_room(node_.store.empty_log());
    (void)node_.store.has_room_for(0);  // the reserve is taken again
    erase_pending_later();
    disk_.look_at_room();
    if (!node_.disk_low && !put_off_.empty()) {
      events_.insert(events_.begin(), put_off_.begin(), put_off_.end());
      put_off_.clear();
      commit(true);
    }
    disk_.look_at_log();
    watch_node();
  }

  // The node's periodic checks run here but write nothing, so a failure among them says nothing about the store.
  void watch_node() {
    try {
      fault_site("journal.watching", "the journal");
      if (node_.on_watch) node_.on_watch();
      has_watch_failed_ = false;
    } catch (...) {
      const auto cause = cause_of_failure();
      if (!std::exchange(has_watch_failed_, true))
        node_.log(node_context::severity::error,
                  "the node's periodic checks failed and will be retried: " + cause);
    }
  }

  worker_actor::pointer self_ = nullptr;  // the actor of now
  node_context& node_;
  disk_watch disk_{node_};

  std::deque<waiting> batches_;    // the oldest first
  std::vector<waiting> writing_;   // in the commit of now
  std::vector<waiting> again_;     // found no room, and nobody waits for an answer
  std::vector<part_write> parts_;  // in the commit of now; their batches go on waiting
  // These have found no space. They wait apart until the next check of the disk, so that they hold up no other batch.
  std::vector<waiting> blocked_transactions_;
  std::vector<write_topology> topologies_;
  std::vector<write_access> accesses_;
  std::vector<access_record> access_records_;  // the records of `accesses_` in the commit of now
  std::vector<tree_event> events_, put_off_;
  event_digest digest_;
  node_event_digest node_digest_;
  std::chrono::steady_clock::time_point shared_at_{}, begun_at_{};
  std::chrono::steady_clock::time_point several_at_{};  // when a mailbox wrote that was not the last one
  mailbox_id last_mailbox_{};
  std::chrono::steady_clock::time_point alone_until_{}, crowded_at_{};
  unsigned prompt_commits_left_ = 0;
  bool had_turn_ = false;      // since the last check of the disk
  bool has_waited_ = false;    // before the commit of now
  int waits_alone_ = 0;        // that brought nobody, one after another
  std::size_t last_work_ = 0;  // in the last commit: see commit_share
  bool erasing_ = false, finishing_ = false, recording_ = false;
  bool deferred_ = false;       // a tick will commit
  bool large_waited_ = false;   // the last commit was without large batches, though there were some
  bool no_room_ = false;        // the last commit found none for what is left
  bool reminded_ = false;       // the commit of now had timers that are due soon
  bool is_wake_armed_ = false;  // a tick will call `wake_deferred`
  bool has_watch_failed_ = false;
  std::size_t erased_at_once_ = erasure_slice;
  std::size_t direct_size_ = 0;  // bytes that have skipped the segment thread since the last commit
  unsigned disk_check_count_ = 0;
  std::map<mailbox_id, unsigned>
      removed_partitions_;  // also coordinators; each has that count at its removal
  segment_thread segments_{node_, [this] { take_from_segments(); }};
};

committer_port::committer_port(node_context& node) : state{std::make_unique<committer_logic>(node)} {}
committer_port::~committer_port() = default;
void committer_port::post(committer_message message) { (void)in.post(std::move(message)); }

child_definition committer_child(node_context& node) {
  child_definition child;
  child.spec.name = "journal";
  child.spec.shutdown = shutdown_rule::infinity();  // a commit ends, or the process does
  child.spec.handler_limit = std::chrono::seconds{2};
  child.kind = "committer";
  child.start = [&node] {
    return node.simulated != nullptr
               ? start_worker(node.system, node.committer)
               : start_worker<committer_port, caf::detached>(node.system, node.committer);
  };
  child.stop = [&node](const caf::actor&) { node.committer->post(finish_committer{}); };
  child.figures = [&node] { return figures_of(*node.committer); };
  return child;
}

}  // namespace posthorn

#include "cluster/queues/outbox.hpp"

#include "access/group_record.hpp"
#include "base/backoff.hpp"
#include "base/fault_injection.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/replication.hpp"
#include "broker/queues/replication/succession.hpp"
#include "broker/queues/salvaged_state.hpp"
#include "broker/queues/writing/batch_writer.hpp"
#include "broker/queues/writing/delivery_watch.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "cluster/queues/outbox_cache.hpp"
#include "cluster/queues/outbox_relay.hpp"
#include "durable/actor_registry.hpp"
#include "durable/kinds/actor_owners.hpp"
#include "mailbox/message/addressed_message.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/queue/sequence_set.hpp"

#include <algorithm>
#include <map>
#include <optional>
#include <set>

namespace posthorn::cluster {

namespace {

class outbox_actor final : public salvageable_logic {
public:
  outbox_actor(queue_port& port, const recovered_mailbox& recovered, outbox_relay& by)
      : port_{port},
        node_{port.origin->node},
        courier_{by},
        stalled_{by.stalled},
        writer_{port},
        cache_{by.cached_size} {
    if (recovered.count != 0) waiting_.add({recovered.first, recovered.last});
    set_count(recovered.count);
    port_.outbox.size = recovered.size;
  }
  ~outbox_actor() override {
    if (is_stalled_) stalled_->remove(port_.outbox);
  }

  void begin(worker_actor::pointer self, bool) override {
    self_ = self;
    if (is_removed_) return self_->quit();
    writer_.begin(self);
    is_resting_ = false;
    on_idle();
  }

  void on(queue_message& message) override {
    std::visit([this](auto& m) { this->handle(m); }, message);
  }
  void discard(queue_message&) override {}
  void on_down(const caf::down_msg&) override {}
  void on_tick(const tick& t) override {
    if (t.number == batch_writer::retry_tick) writer_.on_tick();
    if (t.number == rest_tick) is_resting_ = false;
    on_idle();
  }

  // The rebuilt outbox asks for the last receipt first, as after a start of the node.
  void salvage(salvaged_state& into) override {
    into.is_removed = is_removed_;
    into.take_over_from(writer_);
    cancel_reservations(moving_);
    end_stall();
    cache_.clear();
    port_.outbox.is_empty = false;
    courier_.waiting -= std::exchange(count_, 0);
  }

  void on_idle() override {
    // This may be the cluster's thread, which must not read messages from the store. The tick comes on another.
    if (port_.is_brief && cache_.count() != count_ && !std::exchange(is_resting_, true))
      self_->delayed_send(self_, std::chrono::milliseconds{1}, tick{rest_tick});
    forward();
    while (!waiters_.empty() && (waiting_.empty() || waiters_.begin()->first < waiting_.first()))
      waiters_.erase(waiters_.begin());
    // The thread that commits a change then runs its outboxes, so that their parcels share a frame.
    port_.is_brief.store(uses_cache() && cache_.count() == count_ && cache_.size() <= brief_size_max,
                         std::memory_order_relaxed);
  }

private:
  static constexpr std::uint64_t rest_tick = 2;
  static constexpr std::chrono::milliseconds rest_min{5}, rest_max{250};
  // Senders wait through a stall of this many milliseconds, which covers a change of leader.
  static constexpr std::int64_t watched_stall_max = 1000;
  static constexpr std::uint64_t unknown = outbox_relay::no_receipt;
  static constexpr std::size_t brief_size_max = std::size_t{32} << 10U;

  // The key of a queue's message may be deleted while it waits, which only a read from the store notices.
  [[nodiscard]] bool uses_cache() const { return is_outbox_for_actors(port_.id) && !is_stalled_; }

  void forward() {
    if (is_removed_ || writer_.is_finishing()) return;
    if (port_.is_replaced) return move_to_addressed_outbox();
    if (sent_ && sent_->is_answered) on_receipt(std::exchange(sent_, nullptr)->answer);
    if (sent_ || !writer_.is_free()) return;
    while (taken_.empty() && !sent_ && !is_resting_ && !waiting_.empty()) send_next();
    if (waiting_.empty()) set_count(0);
    port_.outbox.is_empty = waiting_.empty();
    if (taken_.empty()) {
      if (waiting_.empty() && port_.retires == queue_port::retirement::due && end_retirement(port_)) end();
      return;
    }
    journal_batch batch;
    batch.erasures = std::exchange(taken_, {});
    // The next message comes with a batch of the same journal, which then takes these erasures along.
    if (waiting_.empty() && !expects_messages()) return writer_.write_lingering(std::move(batch));
    writer_.write(std::move(batch));
  }

  [[nodiscard]] bool expects_messages() const {
    const std::lock_guard guard{port_.reserved_mutex};
    return port_.reserved_count != 0;
  }

  template <class Other>
  void handle(Other&) {}
  void handle(arrived& message) {
    if (message.stored.empty() && message.claim) waiters_.emplace(waiting_.last(), std::move(message.claim));
    if (!message.stored.empty()) port_.outbox.is_empty = false;
    port_.take_reserved(message.stored);
    for (const auto& one : message.stored) {
      waiting_.add({one.at, one.at});
      if (uses_cache()) cache_.add(one);
      port_.outbox.size += one.message->body().size();
    }
    set_count(count_ + message.stored.size());
    fault_site("outbox.arrived", port_.described);
    if (auto watch = take_watch(message); watch && !message.stored.empty()) {
      watches_.emplace(message.stored.back().at, std::move(watch));
      if (is_waiting_pointless()) release_watches();
    }
  }
  void handle(journal_written&) { (void)writer_.on_written(); }
  void handle(journal_unwritten& message) {
    if (!writer_.on_unwritten(message, moving_)) return;
    taken_ = std::move(message.batch.erasures);
    writer_.try_later();
  }
  // Nothing has to be written first: the next start asks for the receipt again.
  void handle(finish_queue& message) {
    if (writer_.finish(message)) self_->quit();
  }
  void handle(queue_removed_now& message) {
    const auto until_done = std::move(message.self);
    end();
  }
  void handle(journal_lead_lost&) { end(); }
  void end() {
    is_removed_ = true;
    set_count(0);
    cache_.clear();
    watches_.clear();
    waiters_.clear();
    port_.close_to_others();
    port_.close();
    self_->quit();
  }

  // This outbox is stored under the id of its lost receiver, and is erased with it. Each batch erases the
  // messages that it moves. A parcel that the receiver had taken was lost with it, so it is moved, too.
  void move_to_addressed_outbox() {
    sent_.reset();
    if (!writer_.is_free()) return;
    letters_max_ = load_request::count_most;
    while (taken_.empty() && !waiting_.empty()) {
      for (const auto& one : oldest()) {
        if (!moving_.add_through_outbox(port_.origin->journal, port_, one.message, node_.now()))
          node_.counters.unroutable->inc();
        take_out({one.at, one.at});
      }
    }
    if (taken_.empty()) {
      if (end_retirement(port_)) end();
      return;
    }
    journal_batch batch;
    batch.erasures = std::exchange(taken_, {});
    batch.moves = true;
    writer_.write(std::move(batch), std::exchange(moving_, {}));
  }

  // The store may have messages that have not arrived here yet. They stay behind, for an earlier one of their sender may be
  // among them.
  std::vector<loaded_message> oldest() {
    if (auto cached = cache_.oldest(waiting_, letters_max_); !cached.empty()) return cached;
    const auto known = waiting_.take_ranges(letters_max_);
    const auto ranges = known.ranges();
    waiting_.add(known);
    auto out = writer_.load(
        {{ranges.front().first, ranges.back().last}, letters_max_, load_request::size_most, true});
    waiting_.remove({ranges.front().first, out.empty() ? ranges.back().last : out.back().at});
    std::erase_if(out, [&](const loaded_message& one) { return !known.contains(one.at); });
    for (const auto& one : out) waiting_.add({one.at, one.at});
    return out;
  }

  parcel next_parcel() {
    parcel next{address_of(port_), 0, {}, port_.id};
    const bool has_addresses = source_of(port_.id) == id_source::outbox;
    auto messages = oldest();
    next.letters.reserve(messages.size());
    for (auto& one : messages) {
      auto letter = has_addresses ? take_address(*one.message)
                                  : result<addressed_message>{addressed_message{{}, std::move(one.message)}};
      if (letter && has_addresses && !is_outbox_for_actors(port_.id)) {
        if (auto queue = address_on(std::exchange(letter->to, {}))) {
          next.to = std::move(*queue);
        } else {
          letter = corrupted("a message has no destination queue");
        }
      }
      if (!letter)
        node_.on_store_failure("cannot read from the store: " + port_.described + ": " + letter.error().text);
      next.letters.push_back({one.at, std::move(letter->to), std::move(letter->message)});
    }
    if (is_outbox_for_actors(port_.id) && !next.letters.empty()) address_to_first_actor(next);
    if (has_addresses && !is_outbox_for_actors(port_.id))
      next.to = courier_.addresses().latest(std::move(next.to));
    return next;
  }

  // After a split, an outbox has letters for several groups. The first letter stays first until a receipt of its
  // group names it, so a parcel in doubt is always settled by the group that may have taken it.
  void address_to_first_actor(parcel& next) const {
    next.to.name = next.letters.front().actor;
    const auto access = node_.access->snapshot();
    const auto group = access->group_of_actor(next.to.name);
    if (const auto* const record = access->find_group(group); record == nullptr || record->ancestors.empty())
      return;
    std::erase_if(next.letters,
                  [&](const parcel::letter& one) { return access->group_of_actor(one.actor) != group; });
  }

  // This outbox only waits for one that a split has left behind, and which is about to become empty.
  bool must_wait_for_earlier(const parcel& next) {
    if (!std::exchange(is_behind_earlier_, false)) return false;
    is_behind_earlier_ = is_outbox_for_actors(port_.id) && is_between_journals(port_.id) &&
                         node_.faults.in_cluster != "split_overtakes" &&
                         node_.groups->has_earlier_messages(port_.origin->journal, port_.id, next.to.name);
    return is_behind_earlier_;
  }

  void send_next() {
    parcel next;
    try {
      next = next_parcel();
    } catch (const data_key_missing&) {
      // Either the node has yet to learn of the virtual host, or that was deleted and this outbox will follow.
      return rest();
    }
    if (next.letters.empty()) return;
    const auto to = courier_.destination_of(next);
    addressee_ = next.to;
    if (must_wait_for_earlier(next)) return rest();
    if (std::exchange(group_, to.group) != to.group) last_receipt_ = unknown;
    if (!to.node) {
      // A kind may get a new home, and a group a new leader. A client has gone with its node.
      if (!is_name_of_client(next.letters.front().actor)) return rest();
      for (const auto& letter : next.letters) take_out({letter.at, letter.at});
      return;
    }
    if (std::exchange(home_, to.node) != to.node) last_receipt_ = unknown;
    if (std::exchange(receiver_, next.to.id) != next.to.id) last_receipt_ = unknown;
    next.after = last_receipt_;
    if (last_receipt_ == unknown) next.letters.clear();
    sent_count_ = next.letters.size();
    sent_ = courier_.carry(to, std::move(next), port_);
    fault_site("outbox.sent", port_.described);
  }

  void on_receipt(const std::optional<receipt>& last) {
    if (!last || last->number == unknown) return rest();
    if (last->number == last_receipt_) return rest(/*is_full=*/!is_outbox_for_actors(port_.id));
    last_receipt_ = last->number;
    const auto count_before = count_;
    for (const auto& range : last->taken) take_out(range);
    fault_site("outbox.receipt", port_.described);
    if (count_ < count_before) {
      release_watches(last->taken.back().last);
      port_.outbox.is_receiver_full = false;
      // A parcel of one message only probes. The receiver keeps up if it takes a larger one whole.
      if (letters_max_ > 1 && count_before - count_ >= sent_count_) end_stall();
    }
    rest_ = rest_min;
    letters_max_ = std::min(load_request::count_most, letters_max_ * 8);
  }

  void take_out(sequence_range range) {
    if (waiting_.contains(range.first))
      set_count(count_ - std::min(count_, range.last.value - range.first.value + 1));
    waiting_.remove(range);
    cache_.remove(range);
    taken_.push_back(range);
  }

  // One message is enough to find out whether the receiver takes any.
  void rest(bool is_full = false) {
    port_.outbox.is_receiver_full = is_full;
    if (!std::exchange(is_stalled_, true)) {
      port_.outbox.stalled_since = node_.now();
      stalled_->add(port_.outbox, addressee_, is_outbox_for_actors(port_.id));
    }
    if (is_waiting_pointless()) release_watches();
    cache_.clear();
    is_resting_ = true;
    letters_max_ = 1;
    self_->delayed_send(self_, rest_, tick{rest_tick});
    rest_ = next_backoff(rest_, rest_min, rest_max);
  }

  [[nodiscard]] bool is_waiting_pointless() const {
    return is_stalled_ &&
           (port_.outbox.is_receiver_full || node_.now() - port_.outbox.stalled_since >= watched_stall_max);
  }

  // Wakes the senders that wait for messages up to this sequence.
  void release_watches(sequence up_to = sequence_end) {
    std::set<std::shared_ptr<queue_port>> senders;
    for (auto at = watches_.begin(); at != watches_.end() && at->first <= up_to; at = watches_.erase(at)) {
      if (auto sender = release_watch(at->second)) senders.insert(std::move(sender));
    }
    for (const auto& sender : senders) sender->post(arrived{});
  }

  void end_stall() {
    if (!std::exchange(is_stalled_, false)) return;
    port_.outbox.stalled_since = 0;
    port_.outbox.is_receiver_full = false;
    stalled_->remove(port_.outbox);
  }

  // A receipt does not contain sizes, so each message that leaves counts with the average size.
  void set_count(std::uint64_t now) {
    if (now < count_) port_.outbox.size = port_.outbox.size / count_ * now;
    courier_.waiting += now - std::exchange(count_, now);
    port_.outbox.count = now;
    if (now == 0) end_stall();
  }

  queue_port& port_;
  node_context& node_;
  outbox_relay& courier_;
  std::shared_ptr<stalled_outboxes> stalled_;
  worker_actor::pointer self_ = nullptr;
  batch_writer writer_;
  outbox_cache cache_;

  sequence_set waiting_;  // the range from before the start may have gaps
  std::uint64_t count_ = 0;
  std::map<sequence, std::shared_ptr<void>> watches_;  // The key is the last message of each.
  // The callers of `when_delivered` wait for the messages up to their keys.
  std::multimap<sequence, std::shared_ptr<void>> waiters_;
  std::vector<sequence_range> taken_;  // the receiver has these, and they are still to be erased
  std::optional<node_number> home_;    // where the last parcel went
  mailbox_id receiver_{};              // a queue that is recovered has new receipts
  group_id group_{};                   // each successor of a group has its own receipts, too
  bool is_behind_earlier_ = true;      // an earlier outbox for the same actors may still have messages
  std::uint64_t last_receipt_ = unknown;
  std::shared_ptr<const outbox_relay::errand> sent_;
  std::size_t sent_count_ = 0;  // The last parcel had this many messages.
  mailbox_address addressee_;   // The last parcel was for this mailbox.
  outgoing moving_;             // These messages go to the addressed outbox with the next batch.
  std::size_t letters_max_ = load_request::count_most;
  std::chrono::milliseconds rest_ = rest_min;
  bool is_resting_ = false, is_stalled_ = false, is_removed_ = false;
};

}  // namespace

std::unique_ptr<mailbox_logic> make_outbox(queue_port& port, const recovered_mailbox& recovered,
                                           outbox_relay& by) {
  return std::make_unique<outbox_actor>(port, recovered, by);
}

}  // namespace posthorn::cluster

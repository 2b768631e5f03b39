#include "broker/kafka/partition.hpp"

#include "base/fault_injection.hpp"
#include "broker/interfaces/metadata_log.hpp"
#include "broker/kafka/partition_cleaner.hpp"
#include "broker/kafka/partition_consumers.hpp"
#include "broker/kafka/partition_feeds.hpp"
#include "broker/kafka/partition_intake.hpp"
#include "broker/kafka/partition_queries.hpp"
#include "broker/kafka/partition_transactions.hpp"
#include "broker/limits/quota_account.hpp"
#include "broker/queues/removed_queue.hpp"
#include "broker/queues/replication/leader_records.hpp"
#include "broker/queues/replication/succession.hpp"
#include "broker/queues/salvaged_state.hpp"
#include "broker/queues/vhost.hpp"
#include "persist/segments/segment_reader.hpp"

#include <algorithm>
#include <stdexcept>

namespace posthorn::kafka {
namespace {

// In milliseconds: how often a partition looks for its topic, and how old the figures of its readers may be.
constexpr std::int64_t topic_poll_interval = 50, reader_figures_age = 250;
constexpr std::size_t readers_shown_max = 100;

template <class T>
T stored_or_throw(result<T> read) {
  if (!read) throw std::runtime_error{"cannot read the partition from the store: " + read.error().text};
  return std::move(*read);
}

// Destroying this answers all open calls, and drops the results of background jobs.
struct partition_parts {
  partition_parts(queue_port& port, queue_peers& peers, const partition_records& records,
                  sequence_set letters)
      : context{port, stored_or_throw(partition_log::read(
                          records, stored_or_throw(list_segments(port.origin->node.store, port.id))))},
        consumers{context, reads, peers},
        feeds{context, reads, records},
        intake{context, std::move(letters)},
        quota{port.account()} {}

  partition_context context;
  log_reads reads{context};
  partition_queries queries{context, reads};
  partition_consumers consumers;
  partition_feeds feeds;
  partition_intake intake;
  partition_cleaner cleaner{context};
  partition_transactions transactions{context};
  stored_share quota;

  std::optional<log_change> change;  // The journal has it.
  std::vector<partition_call_ptr>
      early;  // They wait until the topic is known and the leader epoch is durable.
  bool is_ready = false;
};

class partition_logic final : public salvageable_logic {
public:
  partition_logic(queue_port& port, const recovered_mailbox& recovered)
      : port_{port},
        node_{port.origin->node},
        used_{std::max(recovered.used, recovered.last)},
        writer_{port},
        is_open_{!port.is_replicated()} {
    if (recovered.count != 0) letters_.add({recovered.first, recovered.last});
    if (port.is_replicated()) records_ = std::make_unique<leader_records>(port, recovered);
  }

  void begin(worker_actor::pointer self, bool) override {
    self_ = self;
    if (is_removed_) return self_->quit();
    writer_.begin(self_);
    if (port_.origin->journal.is_over()) throw lead_is_over{};
    if (!parts_)
      parts_ = std::make_unique<partition_parts>(
          port_, peers_, stored_or_throw(read_mailbox_records(node_.store, port_.id)), letters_);
    wake_at_ = INT64_MAX;  // The predecessor's timers ended with it.
    peers_.watch_all(self_);
    run();
  }

  void on(queue_message& message) override {
    if (!is_removed_) std::visit([this](auto& one) { handle(one); }, message);
  }
  void discard(queue_message& message) override { std::visit(removed_queue{port_.described}, message); }
  void on_idle() override {
    run();
    if (!is_removed_ && port_.retires == queue_port::retirement::due) retire();
  }
  void on_tick(const tick& t) override {
    if (t.number == batch_writer::retry_tick) writer_.on_tick();
    if (t.number == wake_tick_) wake_at_ = INT64_MAX;
    on_idle();
  }
  void on_down(const caf::down_msg& down) override {
    for (const auto id : peers_.remove(down).value_or(std::vector<consumer_id>{}))
      parts_->consumers.remove(id);
    run();
  }

  void salvage(salvaged_state& into) override {
    into.is_removed = is_removed_;
    into.is_open = is_open_;
    into.take_over_from(writer_);
    if (parts_) parts_->consumers.reply_to_all();
    peers_.salvage(into);
    if (records_) records_->salvage(into);
    cancel_reservations(next_);
    parts_.reset();
  }

private:
  // --- calls and publishes ---

  void handle(call_mailbox& message) {
    const auto taken = std::move(message.call);
    const auto asked = std::dynamic_pointer_cast<partition_call>(taken);
    const auto step = asked ? nullptr : std::dynamic_pointer_cast<step_call>(taken);
    if (!asked && !step) return partition_context::continue_after_job(*taken);
    if (port_.retires >= queue_port::retirement::due) return;
    if (step) return parts_->transactions.add(step);
    if (parts_->is_ready) return serve(asked);
    parts_->early.push_back(asked);
  }

  void serve(const partition_call_ptr& asked) {
    std::visit(
        [&]<class Request>(const Request& request) {
          if constexpr (std::is_same_v<Request, append_batch>) {
            parts_->intake.add(asked);
          } else if constexpr (std::is_same_v<Request, delete_before>) {
            parts_->cleaner.add(asked);
          } else {
            parts_->queries.on(asked, request);
          }
        },
        asked->request);
  }

  void handle(publish_batch& message) {
    if (!records_ || !records_->admit(message)) peers_.take_publishes(self_, message);
    fault_site("mailbox.received", port_.described);
    parts_->intake.add(message.messages);
  }

  void handle(arrived& message) {
    port_.take_reserved(message.stored);
    parts_->intake.add(message.stored);
    parts_->intake.add(message.unstored);
  }

  // --- the requests of a stream ---

  template <class Request>
  void reply_to(Request& request, decltype(reply::what) what) {
    self_->send(std::exchange(request.from, {}), reply{request.token, std::move(what)});
  }

  void handle(consume& request) { parts_->consumers.add(self_, request); }
  void handle(answer_held& message) { parts_->consumers.answer(message); }
  void handle(cancel_consumer& request) {
    parts_->consumers.remove(request.consumer);
    reply_to(request, done{});
  }
  void handle(release_holders& message) {
    for (const auto id : message.holders) parts_->consumers.remove(id);
  }
  void handle(take_over& message) {
    is_open_ = true;
    if (message.of) parts_->consumers.take_over(self_, *message.of);
    message.of.reset();
  }
  void handle(share_limit& request) { reply_to(request, done{}); }
  void handle(await_erased& request) { reply_to(request, messages_removed{0}); }
  void handle(inspect_queue& request) {
    reply_to(request, queue_counts{port_.ready, parts_->consumers.count()});
  }
  void handle(fetch_message& request) { reply_to(request, not_of_streams("basic.get", port_.described)); }
  void handle(purge_queue& request) { reply_to(request, not_of_streams("queue.purge", port_.described)); }
  void handle(delete_queue& request) {
    reply_to(request, refusal{refusal::kind::precondition_failed,
                              port_.described + " is a partition: delete its topic " +
                                  quoted_name(parts_->context.topic) + " instead"});
  }
  void handle(repair& message) {
    message.order->answer(refused(port_.described + " is a partition: its messages cannot be removed"));
  }
  void handle(change_rules&) {}
  void handle(ask_exchange&) {}
  void handle(order_actor&) {}
  void handle(hold_changed& message) { removed_queue{port_.described, /*rejects=*/true}(message); }
  void handle(queue_not_removed&) {}

  // --- the end ---

  void handle(finish_queue& message) { (void)writer_.finish(message); }

  void handle(queue_removed_now& message) {
    const auto until_done = std::move(message.self);
    is_removed_ = true;
    port_.close_to_others();
    parts_->consumers.cancel_all();
    parts_->intake.settle_all(out_);
    send_out();
    forget_everything();
    port_.close();
    self_->quit();
  }

  void handle(journal_lead_lost&) {
    forget_everything();
    writer_.on_lead_lost();
  }

  // A group adopts the partition: broker/queues/replication/succession.hpp.
  void retire() {
    parts_->consumers.cancel_all();
    if (!writer_.is_free() || !parts_->intake.empty() || !end_retirement(port_)) return;
    forget_everything();
    self_->quit();
  }

  void forget_everything() {
    is_removed_ = true;
    parts_.reset();
    records_.reset();
    peers_.clear();
    next_ = {};
    port_.ready = port_.ready_size = port_.held = port_.consumers = port_.resident = 0;
    if (port_.known_figures() != nullptr) port_.figures().publish(node_.now(), 0, 0, 0);
  }

  // --- the journal ---

  void handle(journal_written&) {
    if (!writer_.on_written()) return;
    node_.reached("commit.answered");
    fault_site("mailbox.written", port_.described);
    if (records_) records_->on_written();
    parts_->cleaner.check_soon();
    apply_change();
    run();
  }

  void handle(journal_unwritten& message) {
    outgoing unwritten;
    if (!writer_.on_unwritten(message, unwritten)) return;
    expects(!message.with_written, "a partition's write is whole or nothing");
    cancel_reservations(unwritten);
    if (records_) records_->on_unwritten(unwritten);
    parts_->change.reset();
    parts_->intake.on_unwritten();
    parts_->transactions.on_unwritten();
    parts_->feeds.on_answered(false);
    parts_->cleaner.on_answered(false);
    parts_->reads.on_answered(nullptr);
    if (writer_.is_finishing()) self_->quit();
    lacked_space_ = true;
    writer_.try_later();
  }

  void apply_change() {
    auto& parts = *parts_;
    const auto growth = parts.change->end() - parts.context.log.end();
    const auto count = growth - parts.change->marker_count();
    parts.context.log.apply(*parts.change);
    parts.reads.on_answered(&parts.change->appended());
    parts.change.reset();
    if (count != 0) {
      node_.counters.published->inc(count);
      port_.figures().add(queue_event::published, static_cast<std::uint64_t>(count));
    }
    if (growth != 0) parts.queries.wake_fetches();
    publish_counts();  // A client that gets its answer may ask the management API next.
    parts.intake.on_written(out_);
    parts.feeds.on_answered(true);
    parts.cleaner.on_answered(true);
    parts.transactions.on_written();
    parts.is_ready = true;
    for (const auto& asked : std::exchange(parts.early, {})) serve(asked);
  }

  // Positions of groups and links are corrected by the new epoch, which is durable no later than the first new record.
  void note_truncation(log_change& change) {
    const auto& log = parts_->context.log;
    const auto date = node_.clock.cluster_time();
    change.follow_gap(used_, date);
    if (log.end() == 0 && log.state().epochs.empty() && replaces_mailbox(node_.schema, port_.id))
      change.begin_epoch(date);
    if (change.begins_epoch()) parts_->feeds.rewind_to_end();
  }

  void write(const topology& where, bool is_current) {
    auto& parts = *parts_;
    const bool is_ending = writer_.is_finishing() || port_.retires != queue_port::retirement::none;
    if (is_current) {
      parts.feeds.forget_unbound();
    } else {
      parts.cleaner.check_soon();
    }
    // Outdated settings must not remove records.
    const auto needed_from = is_current ? parts.feeds.needed_from() : 0;
    parts.cleaner.start_compaction(needed_from);
    auto& change =
        parts.change.emplace(parts.context.log, parts.context.settings, parts.context.time(),
                             parts.cleaner.closed_below(), node_.store.keys().current(where.vhost()));
    note_truncation(change);
    parts.cleaner.add_removals(change, needed_from);
    journal_batch batch;
    // On a full disk, removals are written alone.
    if (!std::exchange(lacked_space_, false) || change.empty()) {
      parts.transactions.add_to(change);
      parts.intake.add_to(change, batch, writer_, out_);
      if (!is_ending) parts.cleaner.add_compacted(change);
      if (!is_ending) parts.feeds.add_to(next_, where);
    }
    send_out();
    if (change.empty() && next_.empty() && !(records_ && records_->wants_batch())) {
      apply_change();
      return parts.cleaner.start_compaction(needed_from);
    }
    if (records_) records_->add_to(next_, parts.intake.in_write());
    for (auto& [key, value] : change.records())
      next_.writes.records.push_back({port_.id, key, std::move(value)});
    if (!change.write().appends.empty() || !change.write().dropped.empty())
      next_.writes.logs.emplace_back(change.write()).partition = port_.id;
    parts.reads.on_submitted(change.write());
    fault_site("mailbox.batch_taken", port_.described);
    writer_.write(std::move(batch), std::exchange(next_, {}));
  }

  // --- after the handlers ---

  // Returns null unless the topology shows this partition.
  topology_ptr follow_topic() {
    const auto vhost = port_.origin->vhost.lock();
    auto where = vhost ? vhost->snapshot() : nullptr;
    if (!where) return nullptr;
    const auto version = where->version() + where->live()->actors_version();
    if (version == followed_version_) return where;
    const auto* const own = where->find_queue(port_.origin->name);
    const auto* const exchange = where->find_exchange(parts_->context.topic);
    if (own == nullptr || (*own)->id != port_.id || exchange == nullptr || !exchange->topic) return nullptr;
    followed_version_ = version;
    parts_->context.settings = exchange->topic->settings;
    parts_->context.vhost_name = where->vhost();
    parts_->feeds.follow(*where, *exchange);
    parts_->cleaner.check_soon();
    return where;
  }

  void run() {
    if (is_removed_) return;
    const bool is_current = lease_of(node_.schema) == lease_state::held;
    const auto where = is_open_ ? follow_topic() : nullptr;
    if (where && !parts_->is_ready && writer_.is_free()) write(*where, is_current);
    if (where && writer_.is_free()) write(*where, is_current);
    parts_->consumers.dispatch(out_);
    send_out();
    parts_->consumers.send_reports(self_);
    if (writer_.is_finishing() && writer_.is_free()) return self_->quit();
    parts_->transactions.inquire_if_due();
    wake_at(parts_->transactions.next_inquiry());
    publish_counts();
    const auto now = node_.now();
    if (now >= readers_shown_at_ + reader_figures_age) {
      show_readers(now);
      if (parts_->reads.resident_size() != 0) wake_at(now + reader_figures_age);
    } else {
      wake_at(readers_shown_at_ + reader_figures_age);
    }
    if (!is_open_ || !writer_.is_free()) return;
    wake_at(where ? std::min(parts_->cleaner.next_check(), parts_->feeds.next_try())
                  : now + topic_poll_interval);
  }

  void wake_at(std::int64_t time) {
    if (time >= wake_at_) return;
    wake_at_ = time;
    self_->delayed_send(self_, std::chrono::milliseconds{std::max<std::int64_t>(time - node_.now(), 0) + 1},
                        tick{++wake_tick_});
  }

  void send_out() {
    if (records_) records_->answer(self_, out_.settlements, is_removed_);
    if (out_.deliveries.empty() && out_.settlements.empty()) return;
    node_.counters.delivered->inc(static_cast<std::int64_t>(out_.deliveries.size()));
    peers_.send(self_, out_, &port_.figures());
  }

  void publish_counts() {
    const auto& log = parts_->context.log;
    const auto count = static_cast<std::uint64_t>(log.end() - log.start());
    const auto held = parts_->consumers.held_count();
    port_.ready = count;
    port_.held = held;
    port_.consumers = parts_->consumers.count();
    port_.ready_size = log.size();
    port_.resident = parts_->reads.resident_size();
    parts_->quota.set(0, log.size());
    if (port_.known_figures() != nullptr || count != 0 || parts_->consumers.count() != 0)
      port_.figures().publish(node_.now(), count, held, parts_->consumers.count());
    port_.stream->segments = log.segments().size();
    port_.stream->first_offset = static_cast<std::uint64_t>(log.start());
    port_.stream->next_offset = static_cast<std::uint64_t>(log.end());
    port_.stream->stable_offset = static_cast<std::uint64_t>(log.stable());
  }

  void show_readers(std::int64_t now) {
    readers_shown_at_ = now;
    parts_->reads.trim();
    port_.resident = parts_->reads.resident_size();
    std::vector<stream_figures::reader> all;
    parts_->consumers.list(all);
    std::sort(all.begin(), all.end(), std::greater<>{});
    if (all.size() > readers_shown_max) all.resize(readers_shown_max);
    parts_->feeds.list(all);
    std::sort(all.begin(), all.end(), std::greater<>{});
    port_.stream->lag_max = all.empty() ? 0 : all.front().lag;
    port_.stream->set_readers(std::move(all));
  }

  worker_actor::pointer self_ = nullptr;
  queue_port& port_;
  node_context& node_;
  const sequence used_;
  sequence_set letters_;  // The messages that its mailbox had at the start.

  batch_writer writer_;
  queue_peers peers_;
  std::unique_ptr<leader_records> records_;  // Null unless it is replicated.
  std::unique_ptr<partition_parts> parts_;   // Null before `begin` and after the end.
  outgoing next_;
  effects out_;

  bool is_open_;  // A new leader writes nothing before its first `take_over`.
  bool is_removed_ = false, lacked_space_ = false;
  std::uint64_t followed_version_ = 0;
  std::int64_t wake_at_ = INT64_MAX, readers_shown_at_ = 0;
  std::uint64_t wake_tick_ = batch_writer::retry_tick;
};

}  // namespace

std::unique_ptr<mailbox_logic> make_partition_logic(queue_port& port, const recovered_mailbox& recovered) {
  return std::make_unique<partition_logic>(port, recovered);
}

}  // namespace posthorn::kafka

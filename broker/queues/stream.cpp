#include "broker/queues/stream.hpp"

#include "base/fault_injection.hpp"
#include "broker/interfaces/metadata_log.hpp"
#include "broker/limits/quota_account.hpp"
#include "broker/queues/clients/claims.hpp"
#include "broker/queues/clients/queue_peers.hpp"
#include "broker/queues/removed_queue.hpp"
#include "broker/queues/replication/leader_records.hpp"
#include "broker/queues/replication/leader_requests.hpp"
#include "broker/queues/replication/succession.hpp"
#include "broker/queues/reservations/link_parcels.hpp"
#include "broker/queues/reservations/link_positions.hpp"
#include "broker/queues/salvaged_state.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/queues/writing/batch_writer.hpp"
#include "mailbox/queue/stream_gap.hpp"
#include "mailbox/stream/recent_chunks.hpp"
#include "mailbox/stream/stream_log.hpp"

#include <algorithm>
#include <functional>
#include <utility>

namespace posthorn {

namespace {

// One handler reads so many chunks of the store: a few milliseconds of work.
constexpr int chunks_at_once_max = 4;

// Operators see figures of readers that are not older than this; and of many readers, only those furthest behind.
constexpr auto figures_delay = std::chrono::milliseconds{250};
constexpr std::size_t lags_shown_max = 100;
// Readers that are no further apart than so many bytes share what is read from the store.
constexpr std::size_t shared_chunks_size_max = std::size_t{8} << 20;

// Beside batch_writer::retry_tick.
constexpr std::uint64_t retention_tick = 2, next_chunk_tick = 3, figures_tick = 4;

stream_log recovered_log(const stream_rules& rules, const mailbox_limits& limits,
                         const recovered_mailbox& recovered) {
  const auto used = std::max(recovered.used, recovered.last);
  if (!recovered.segments) return stream_log{rules, limits, stream_segments{rules.segment_size_max}, used};
  return stream_log{rules, limits, recovered.segments->joined(rules.segment_size_max), used};
}

class stream_logic final : public salvageable_logic {
public:
  stream_logic(queue_port& port, const recovered_mailbox& recovered)
      : port_{port},
        origin_{*port.origin},
        node_{origin_.node},
        log_{recovered_log(rules_of_port(), node_.limits, recovered)},
        writer_{port} {
    if (port.is_replicated()) {
      records_ = std::make_unique<leader_records>(port, recovered);
      requests_ = std::make_unique<leader_requests>(port);
    }
    publish_counts();
  }
  ~stream_logic() override { node_.forget_share(counted_); }

  void begin(worker_actor::pointer self, bool) override {
    self_ = self;
    if (removed_) return self_->quit();
    writer_.begin(self_);
    going_on_ = figures_due_ = false;  // the predecessor's timers ended with it
    retention_armed_ = 0;
    peers_.watch_all(self_);
    log_.set_stops(node_.clock.stops());
    if (requests_ && !requests_->is_open()) return;
    log_.retain(node_.now());
    run();
  }

  void on(queue_message& message) override {
    const auto handle_any = [this](auto& m) { handle(m); };
    if (!requests_ || !requests_->holds_back(message, first_awaited())) std::visit(handle_any, message);
    if (!requests_) return;
    while (auto* next = requests_->take_next(first_awaited())) std::visit(handle_any, *next);
  }
  void discard(queue_message& message) override { std::visit(removed_queue{port_.described}, message); }
  void on_idle() override {
    if (port_.retires == queue_port::retirement::due) [[unlikely]]
      retire();
  }
  void on_tick(const tick& t) override {
    switch (t.number) {
      case batch_writer::retry_tick: writer_.on_tick(); break;
      case next_chunk_tick: going_on_ = false; break;
      case retention_tick:
        retention_armed_ = 0;
        log_.set_stops(node_.clock.stops());
        log_.retain(node_.now());
        break;
      case figures_tick:
        // A sender that fails removes its fence without a message.
        if (log_.waits_at_fence()) port_.post(arrived{});
        // Other members may have corrected the clock, or completed its stops.
        log_.set_stops(node_.clock.stops());
        arm_retention();
        return show_readers();
      default: break;
    }
    run();
    on_idle();  // a retirement may have waited only for the end of the writer's pause
  }
  void on_down(const caf::down_msg& down) override {
    const auto readers = peers_.remove(down);
    if (!readers) return;
    for (const auto id : *readers) log_.remove_reader(id);
    run();
  }

  void salvage(salvaged_state& into) override {
    into.is_removed = removed_;
    into.take_over_from(writer_);
    peers_.salvage(into);
    if (records_) records_->salvage(into);
    if (requests_) requests_->salvage(into);
    for (const auto& w : deletions_) into.accepted.emplace_back(delete_queue{w.from, w.token});
  }

private:
  struct waiting {
    connection_actor from;
    request_token token = 0;
  };

  [[nodiscard]] stream_rules rules_of_port() const { return port_.rules()->stream.value_or(stream_rules{}); }

  // --- messages come ---

  void handle(publish_batch& message) {
    if (!records_ || !records_->admit(message)) peers_.take_publishes(self_, message);
    node_.counters.published->inc(static_cast<std::int64_t>(message.messages.size()));
    port_.figures().add(queue_event::published, message.messages.size());
    node_.reached("publish.received");
    fault_site("mailbox.received", port_.described);
    publish(message.messages);
    node_.reached("publish.accepted");
    fault_site("mailbox.accepted", port_.described);
    run();
  }

  void handle(arrived& message) {
    node_.counters.published->inc(static_cast<std::int64_t>(message.stored.size() + message.unstored.size()));
    port_.figures().add(queue_event::published, message.stored.size() + message.unstored.size());
    port_.take_reserved(message.stored);
    message.claim.reset();
    log_.set_fence(port_.stream->fences.first());
    auto late = log_.arrive(message.stored, node_.now());
    node_.reached("arrived");
    fault_site("mailbox.arrived", port_.described);
    if (!late.empty()) publish(late);
    if (!message.unstored.empty()) publish(message.unstored);
    run();
  }

  // Their sequences are taken from the port, where others reserve theirs.
  void publish(std::vector<arrival>& messages) {
    skip_lost_offsets(port_);  // The port may have started before the node had read its metadata.
    const auto last = port_.last_sequence.fetch_add(messages.size(), std::memory_order_relaxed);
    log_.skip_to({last + 1});
    writer_.announce({last + 1}, messages);
    log_.publish(messages, node_.now());
  }

  void handle(ask_exchange&) {}
  void handle(order_actor&) {}
  void handle(call_mailbox&) {}
  void handle(hold_changed& message) {
    if (message.hold->answers.empty()) return message.hold->grant({});
    message.hold->reject({refusal::kind::precondition_failed,
                          port_.described + " is a stream: its messages cannot be removed"});
  }
  void handle(repair& message) {
    message.order->answer(refused(port_.described + " is a stream: its messages cannot be removed"));
  }
  void handle(share_limit& request) { self_->send(request.from, reply{request.token, done{}}); }
  void handle(change_rules&) {
    log_.change(rules_of_port(), node_.now());
    run();
  }

  // --- readers ---

  template <class Request>
  void refuse(const Request& request, refusal why) {
    self_->send(request.from, reply{request.token, std::move(why)});
  }

  // Any number of them: `exclusive` means nothing here.
  void handle(consume& request) {
    const auto& spec = request.consumer;
    if (auto no = check_stream_reader({}, spec.prefetch, spec.acknowledges && !spec.is_answered_by_proxy,
                                      port_.described))
      return refuse(request, std::move(*no));
    if (request.link) resume_in_stream(port_, log_.oldest_arrival(), request);
    enter(request);
    const auto first_offset = records_ ? first_offset_of(spec.id) : 0;
    fault_site("mailbox.consumer_added", port_.described);
    self_->send(std::exchange(request.from, {}), reply{request.token, done{}, first_offset});
    run();
  }

  void enter(const consume& request) {
    auto& reader = peers_.enter(self_, request);
    has_had_link_ = has_had_link_ || request.link;
    auto wishes = request.reading ? *request.reading : stream_reading{};
    log_.add_reader(request.consumer, wishes.start, wishes.filter);
    // In a rebuilt stream, "next" and "last" would mean other messages.
    if (wishes.start.where == stream_start::from::next || wishes.start.where == stream_start::from::last)
      wishes.start = {stream_start::from::offset, first_offset_of(request.consumer.id)};
    reader.request->reading = std::make_shared<const stream_reading>(std::move(wishes));
  }

  // A search by time reads one message for each halving of a step.
  [[nodiscard]] std::uint64_t first_offset_of(consumer_id reader) {
    for (;; load()) {
      if (const auto start = log_.start_of(reader, out_)) return offset_of(*start);
    }
  }

  void handle(take_over& message) {
    if (message.of) {
      for (const auto& holder : message.of->holders) {
        if (!holder.consumes) continue;
        peers_.forget(holder.as.consumer.id);
        enter(holder.as);
        log_.claim(holder.as.consumer.id, holder.held);
      }
      message.of.reset();
    }
    log_.retain(node_.now());
    run();
  }

  // The messages that it still holds need no answer: nobody else waits for them.
  void handle(cancel_consumer& request) {
    log_.remove_reader(request.consumer);
    peers_.forget(request.consumer);
    fault_site("mailbox.consumer_cancelled", port_.described);
    self_->send(std::exchange(request.from, {}), reply{request.token, done{}});
    run();
  }

  void handle(release_holders& message) {
    for (const auto id : message.holders) {
      log_.remove_reader(id);
      peers_.forget(id);
    }
    run();
  }

  void handle(answer_held& message) {
    node_.tracer.on_answers(message);
    for (const auto& a : message.answers) {
      log_.answer(a.holder, a.which);
      if (a.how != outcome::acknowledged) continue;
      for (const auto& r : a.which)
        port_.figures().add(queue_event::acknowledged, r.last.value - r.first.value + 1);
    }
    fault_site("mailbox.answered", port_.described);
    for (const auto& g : message.grants) log_.grant(g.to, g.bytes);
    for (const auto& g : message.message_grants) {
      peers_.on_grant(g);
      log_.set_sent_max(g.to, g.sent_max);
    }
    run();
  }

  void send_reports() {
    const auto finish_drain = [this](consumer_id id) {
      if (log_.has_more_for(id)) return false;
      log_.set_sent_max(id, 0);
      return true;
    };
    peers_.send_reports(self_, {finish_drain, [this](consumer_id id) { return log_.lag_of(id); }});
  }

  // --- requests ---

  void handle(fetch_message& request) { refuse(request, not_of_streams("basic.get", port_.described)); }
  void handle(purge_queue& request) { refuse(request, not_of_streams("queue.purge", port_.described)); }

  // An answer to a delivery erases nothing.
  void handle(await_erased& request) {
    self_->send(std::exchange(request.from, {}), reply{request.token, messages_removed{0}});
  }

  void handle(inspect_queue& request) {
    self_->send(request.from, reply{request.token, queue_counts{log_.message_count(), log_.reader_count()}});
  }

  // --- removal ---

  void handle(delete_queue& request) {
    constexpr auto failed = refusal::kind::precondition_failed;
    if (request.if_unused && log_.reader_count() > 0)
      return refuse(request, {failed, port_.described + " in use"});
    if (request.if_empty && log_.message_count() > 0)
      return refuse(request, {failed, port_.described + " not empty"});
    deletions_.push_back({std::exchange(request.from, {}), request.token});
    if (std::exchange(removal_asked_, true)) return;
    if (const auto vhost = origin_.vhost.lock())
      vhost->post(queue_removal{port_.shared_from_this(), {port_.id, origin_.name}});
  }

  // A connection may still route by an older snapshot, or have asked before it heard. From here on, the port answers.
  void handle(queue_removed_now& message) {
    const auto until_done = std::move(message.self);
    removed_ = true;
    port_.close_to_others();  // before anybody hears of it
    const auto count = log_.message_count();
    for (const auto& w : std::exchange(deletions_, {}))
      self_->send(w.from, reply{w.token, messages_removed{count}});
    fault_site("mailbox.removing", port_.described);
    peers_.tell_cancelled(self_);
    log_.settle_all(out_);
    send_out();
    if (requests_) requests_->answer_as_removed();
    forget_everything();
    port_.close();
    self_->quit();
  }

  // A group adopts the stream: succession.hpp. Its readers are cancelled, since their connections do not know their offsets.
  void retire() {
    peers_.tell_cancelled(self_);
    for (const auto id : peers_.consumer_ids()) {
      log_.remove_reader(id);
      peers_.forget(id);
    }
    if (!writer_.is_free() || log_.has_unsent() || removal_asked_ || !end_retirement(port_)) return;
    removed_ = true;
    forget_everything();
    self_->quit();
  }

  void forget_everything() {
    records_.reset();
    log_ = stream_log{stream_rules{}, node_.limits};
    publish_counts();
    show_readers();
    peers_.clear();
    deletions_.clear();
  }

  void handle(queue_not_removed& message) {
    removal_asked_ = false;
    for (const auto& w : std::exchange(deletions_, {})) self_->send(w.from, reply{w.token, message.why});
  }

  void handle(finish_queue& message) {
    if (writer_.finish(message)) run();
  }

  // --- the journal ---

  // No reader waits for messages that find no room on the disk.
  [[nodiscard]] sequence first_awaited() const noexcept {
    return writer_.is_waiting() ? sequence_end : log_.first_unwritten();
  }

  void handle(journal_written&) {
    if (!writer_.on_written()) return;
    node_.reached("commit.answered");
    fault_site("mailbox.written", port_.described);
    if (records_) records_->on_written();
    log_.set_fence(port_.stream->fences.first());
    log_.on_committed(out_, node_.now());
    run();
  }

  void handle(journal_unwritten& message) {
    outgoing unwritten;
    if (!writer_.on_unwritten(message, unwritten)) return;
    if (records_) records_->on_unwritten(unwritten);
    const bool erased = message.batch.erasures.empty();
    log_.set_fence(port_.stream->fences.first());
    log_.on_not_committed(std::move(message.batch), out_, node_.now());
    if (writer_.is_finishing() && erased) {
      // There is no room for the rest, and nobody was told that it would survive.
      send_out();
      return self_->quit();
    }
    writer_.try_later();
    run();
  }

  // Whoever published or reads here is told nothing: the stream's next leader answers.
  void handle(journal_lead_lost&) {
    removed_ = true;
    out_.clear();
    if (requests_) requests_->drop();
    forget_everything();
    writer_.on_lead_lost();
  }

  void write() {
    if (!writer_.is_free()) return;
    auto batch = log_.take_batch(writer_.batch_max());
    if (batch.empty()) {
      if (writer_.is_finishing()) self_->quit();
      return;
    }
    fault_site("mailbox.batch_taken", port_.described);
    outgoing with;
    if (records_) records_->add_to(with, log_.settled_by_batch());
    writer_.write(std::move(batch), std::move(with));
  }

  // --- effects ---

  // After every handler. The disk has its work before the readers have theirs.
  void run() {
    write();
    dispatch();
    fault_site("mailbox.dispatched", port_.described);
    // A publisher that gets its confirm may ask the management API next.
    if (!out_.settlements.empty()) publish_counts();
    send_out();
    if (peers_.owes_reports()) send_reports();
    arm_retention();
    publish_counts();
    writer_.encrypt_early();
    if (std::exchange(figures_due_, true)) return;
    self_->delayed_send(self_, figures_delay, tick{figures_tick});
  }

  void dispatch() {
    log_.dispatch(out_);
    for (int n = 0; out_.load && n < chunks_at_once_max; ++n) {
      load();
      log_.dispatch(out_);
    }
    const auto scanned = std::exchange(log_.budget(), {});
    if (scanned.count != 0) node_.counters.scanned->inc(static_cast<std::int64_t>(scanned.count));
    if (!out_.load && !scanned.is_spent()) return;
    // It asks again when its turn comes.
    out_.load.reset();
    if (!std::exchange(going_on_, true)) self_->send(self_, tick{next_chunk_tick});
  }

  void load() {
    const auto request = *std::exchange(out_.load, std::nullopt);
    auto messages = chunks_.find(request);
    if (messages.empty()) {
      messages = writer_.load(request);
      if (log_.reader_count() > 1)
        chunks_.add(request.where.first, messages, std::min(shared_chunks_size_max, memory_max_ / 4));
    }
    log_.on_loaded(messages);
  }

  void send_out() {
    if (records_) records_->answer(self_, out_.settlements, removed_);
    node_.counters.delivered->inc(static_cast<std::int64_t>(out_.deliveries.size()));
    if (has_had_link_) wrap_for_links();
    peers_.send(self_, out_, &port_.figures());
  }

  // The connection returns the credit of the parcel, and not that of its message.
  void wrap_for_links() {
    const auto parcel = stream_parcel_id(port_);
    for (auto& one : out_.deliveries) {
      const auto* const reader = peers_.find(one.to);
      if (reader == nullptr || !reader->request || !reader->request->link) continue;
      const auto spent = static_cast<std::int64_t>(one.message->footprint());
      wrap_for_link(parcel, one);
      log_.grant(one.to, spent - static_cast<std::int64_t>(one.message->footprint()));
    }
  }

  void arm_retention() {
    const auto due = log_.next_retention();
    if (!due || (retention_armed_ != 0 && retention_armed_ <= *due)) return;
    retention_armed_ = std::max<std::int64_t>(*due, 1);
    const auto wait = std::clamp<std::int64_t>(*due - node_.now(), 0, retention_wait_max);
    self_->delayed_send(self_, std::chrono::milliseconds{wait + 1}, tick{retention_tick});
  }

  void publish_counts() {
    const auto resident = log_.resident_size() + chunks_.size();
    memory_max_ = node_.share_memory(resident, counted_);
    log_.limit_memory(memory_max_ - std::min(memory_max_, chunks_.size()));
    port_.ready.store(log_.message_count(), std::memory_order_relaxed);
    port_.held.store(log_.held_count(), std::memory_order_relaxed);
    port_.consumers.store(log_.reader_count(), std::memory_order_relaxed);
    port_.ready_size.store(log_.stored_size(), std::memory_order_relaxed);
    port_.resident.store(resident, std::memory_order_relaxed);
    stored_.set(log_.message_count(), log_.stored_size());
    if (port_.known_figures() != nullptr || log_.message_count() != 0 || log_.reader_count() != 0)
      port_.figures().publish(node_.now(), log_.message_count(), log_.held_count(), log_.reader_count());
    auto& shown = *port_.stream;
    const auto readable = log_.readable();
    shown.segments.store(log_.segment_count(), std::memory_order_relaxed);
    shown.first_offset.store(readable ? offset_of(readable->first) : 0, std::memory_order_relaxed);
    shown.next_offset.store(readable ? offset_of(readable->last) + 1 : 0, std::memory_order_relaxed);
  }

  void show_readers() {
    figures_due_ = false;
    std::vector<stream_figures::reader> lags;
    for (const auto& [id, c] : peers_.consumers()) {
      if (log_.known(id)) lags.push_back({log_.lag_of(id), offset_of(log_.position_of(id)), id});
    }
    std::sort(lags.begin(), lags.end(), std::greater<>{});
    port_.stream->lag_max.store(lags.empty() ? 0 : lags.front().lag, std::memory_order_relaxed);
    if (chunks_.size() != 0 && (lags.size() < 2 || lags[1].lag == 0)) {
      chunks_ = {};
      publish_counts();
    }
    if (lags.size() > lags_shown_max) lags.resize(lags_shown_max);
    port_.stream->set_readers(std::move(lags));
  }

  // A timer that waits longer is set again.
  static constexpr std::int64_t retention_wait_max = std::int64_t{24} * 3600 * 1000;

  worker_actor::pointer self_ = nullptr;  // the actor of now

  // fixed after start
  queue_port& port_;
  const queue_origin& origin_;
  node_context& node_;

  stream_log log_;
  recent_chunks chunks_;
  std::size_t memory_max_ = 0;  // this stream's share of the node's memory, in bytes
  batch_writer writer_;
  queue_peers peers_;
  bool has_had_link_ = false;
  std::unique_ptr<leader_records> records_;  // null, as the next is: the stream is not replicated
  std::unique_ptr<leader_requests> requests_;
  std::vector<waiting> deletions_;
  bool removal_asked_ = false, removed_ = false;
  bool going_on_ = false;             // a tick goes on with reading
  bool figures_due_ = false;          // a tick looks at the readers
  std::int64_t retention_armed_ = 0;  // when the next tick is due; 0: none is
  std::int64_t counted_ = 0;          // this stream's part of node_.resident
  stored_share stored_{port_.account()};
  effects out_;  // of the handler of now
};

}  // namespace

std::unique_ptr<mailbox_logic> make_stream_logic(queue_port& port, const recovered_mailbox& recovered) {
  return std::make_unique<stream_logic>(port, recovered);
}

void skip_lost_offsets(queue_port& stream) {
  const auto& node = stream.origin->node;
  if (std::uint64_t unused = 0; stream.last_sequence == unused && replaces_mailbox(node.schema, stream.id))
    stream.last_sequence.compare_exchange_strong(unused, end_of_stream_gap({}, node.clock.date()).value);
}

}  // namespace posthorn

#include "broker/queues/mailbox_actor.hpp"

#include "base/fault_injection.hpp"
#include "broker/queues/clients/channel_limit.hpp"
#include "broker/queues/dead_letters/recalled_requests.hpp"
#include "broker/queues/removed_queue.hpp"
#include "broker/queues/reservations/link_parcels.hpp"
#include "broker/queues/reservations/queue_holds.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/queues/writing/batch_encryption.hpp"
#include "mailbox/queue/batch_annotations.hpp"
#include "mailbox/queue/dead_letter.hpp"
#include "mailbox/queue/reserved_parcels.hpp"
#include "mailbox/queue/waiting_letters_limit.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <span>
#include <utility>

namespace posthorn {

namespace {

// In a replicated queue, up to so many erasures wait for an append.
constexpr std::uint64_t lingering_max = 256;

// The wait for the commit must not expire a message that a waiting consumer would have got [amqp 29].
void postpone_past_expiries(std::span<loaded_message> messages, std::int64_t now) noexcept {
  for (auto& one : messages) {
    if (one.expires_at != 0) one.expires_at = std::max(one.expires_at, now);
  }
}

}  // namespace

void drop_unfinished_effects() { mailbox_actor::fx() = effects{}; }

mailbox_actor::mailbox_actor(queue_port& port, const recovered_mailbox& recovered)
    : mailbox_actor{port, recovered, /*may_end_node=*/!port.path.empty()} {}

mailbox_actor::mailbox_actor(queue_port& port, const recovered_mailbox& recovered, bool may_end_node)
    : port_{port},
      origin_{*port.origin},
      node_{origin_.node},
      rules_{port.rules()},
      box_{rules_, port.durable, node_.limits, recovered},
      writer_{port},
      limits_{port, box_},
      dead_letters_{port, box_, writer_},
      last_used_{node_.now()} {
  peers_.explain_rejections(origin_.name);
  // The mailbox of a durable actor decides that itself.
  if (!origin_.journal.hands_out_unwritten() && port.path.empty()) box_.hand_out_written_only();
  if (port.is_replicated()) {
    box_.replicate(may_end_node);
    records_ = std::make_unique<leader_records>(port, recovered);
  }
  // Nobody knows when the messages of the store came: they count as if it were now.
  if (box_.ready_count() != 0) note_arrivals(last_used_);
  publish_lengths();
  publish_counts(last_used_);
}

mailbox_actor::~mailbox_actor() { node_.forget_share(counted_); }

bool mailbox_actor::begin_work(worker_actor::pointer self) {
  self_ = self;
  if (removed_) {
    self_->quit();
    return false;
  }
  writer_.begin(self_);
  expiries_armed_.clear();
  is_linger_armed_ = false;
  return true;
}

void mailbox_actor::discard(queue_message& message) { std::visit(removed_queue{port_.described}, message); }

void mailbox_actor::salvage(salvaged_state& into) {
  into.is_removed = removed_;
  into.take_over_from(writer_);
  peers_.salvage(into);
  if (records_) records_->salvage(into);
  const refusal interrupted{refusal::kind::resource_error,
                            port_.described + " failed and was restarted: its messages may still be there"};
  for (const auto& p : std::exchange(purges_, {}))
    caf::anon_send(p.who.from, reply{p.who.token, interrupted});
  if (repairs_) repairs_->on_failure();
  cancel_reservations(next_);
  if (box_.held_count() != 0 || box_.has_unsent_erasures() || into.is_writing) {
    for (const auto& [id, one] : peers_.consumers()) {
      if (one.acknowledges) into.in_doubt.push_back(one.of->handle.id());
    }
  }
  // Deliveries that were never sent must not use up the limit of their channel.
  (void)noted_.release(fx(), UINT64_MAX);
  for (const auto& unsent : fx().deliveries) {
    const auto* to = unsent.message ? peers_.find(unsent.to) : nullptr;
    if (to != nullptr && to->acknowledges && to->request && to->request->limit)
      to->request->limit->on_answered(1);
  }
  limits_.give_room_back();
  into.lost_count = box_.memory_only_count();
}

// --- messages come ----------------------------------------------------------------------------------------------

void mailbox_actor::handle(publish_batch& message) {
  if (!records_ || !records_->admit(message)) {
    auto& publisher = peers_.take_publishes(self_, message, watches_peers_);
    if (!watches_peers_) publisher.unsettled += message.messages.size();
  }
  node_.counters.published->inc(static_cast<std::int64_t>(message.messages.size()));
  port_.figures().add(queue_event::published, message.messages.size());
  node_.reached("publish.received");
  fault_site("mailbox.received", port_.described);
  // A message that expires at once goes to whoever waits for it: both are at one moment.
  const auto now = node_.now();
  const sequence first{port_.last_sequence.load(std::memory_order_relaxed) + 1};
  publish(message.messages, now);
  // Waiting pays only if this queue's consumers usually ack in time.
  const std::chrono::nanoseconds ack_time{port_.response.nanoseconds()};
  const bool may_wait =
      ack_time < message.write_delay_max && ack_time.count() != 0 && port_.path.empty() && !records_;
  deadlines_.add({first, {port_.last_sequence.load(std::memory_order_relaxed)}}, now,
                 may_wait ? message.write_delay_max.count() : 0);
  node_.reached("publish.accepted");
  fault_site("mailbox.accepted", port_.described);
  run(now);
}

void mailbox_actor::handle(arrived& message) {
  node_.counters.published->inc(static_cast<std::int64_t>(message.stored.size() + message.unstored.size()));
  port_.figures().add(queue_event::published, message.stored.size() + message.unstored.size());
  port_.take_reserved(message.stored);
  node_.faults.delay_count();
  const auto now = node_.now();
  std::span rest{message.stored};
  if (message.is_admitted && port_.path.empty() && !records_) {
    postpone_past_expiries(rest, now);
    // As after a plain publish, a waiting consumer gets a message before a later one of a higher priority.
    const bool has_levels = (rules_->quorum || rules_->priority_max) && !recalls_ && !box_.has_selectors();
    for (; has_levels && rest.size() > 1 && box_.ready_count() == 0; rest = rest.subspan(1)) {
      box_.arrive(rest.first(1));
      dispatch(now);
    }
  }
  if (message.is_offered) [[unlikely]] {
    limits_.take_room(rest.size());
    box_.set_reserved(port_.admitted, port_.admitted_size);
    box_.offer(rest, fx(), now);
  } else {
    box_.arrive(rest);
  }
  if (recalls_ && !message.stored.empty()) [[unlikely]]
    recalls_->rewind_to(message.stored.front().at);
  node_.reached("arrived");
  fault_site("mailbox.arrived", port_.described);
  // Acks cannot join the batch of a transaction, so they gather instead of taking a round after each one.
  if (records_ && message.is_admitted) records_->linger().on_append(now);
  if (!message.unstored.empty()) publish(message.unstored, now, message.is_admitted);
  note_arrivals(now);
  if (message.claim) {
    // Senders add the claim to the length, so the messages must count twice only for an instant.
    publish_lengths();
    message.claim.reset();
  }
  run(now);
}

// Their sequences are taken from the port, where others reserve theirs.
void mailbox_actor::publish(std::vector<arrival>& messages, std::int64_t now, bool is_admitted) {
  const auto last = port_.last_sequence.fetch_add(messages.size(), std::memory_order_relaxed);
  box_.skip_to({last + 1});
  limits_.take_room(messages.size());
  const auto settled = static_cast<std::ptrdiff_t>(fx().settlements.size());
  note_arrivals(now);
  if (box_.consumer_count() == 0 || records_) writer_.announce({last + 1}, messages);
  if (rules_->on_overflow != mailbox_rules::overflow::drop_head) [[unlikely]]
    box_.set_reserved(port_.admitted, port_.admitted_size);
  box_.publish(messages, fx(), now, is_admitted);
  if (!box_.waits_for_memory() || records_) [[likely]]
    return;
  // What need not survive is settled at once, but its publishers may not outrun the store when memory is full.
  const auto first = fx().settlements.begin() + settled;
  unsettled_.insert(unsettled_.end(), first, fx().settlements.end());
  fx().settlements.erase(first, fx().settlements.end());
}

// --- requests ---------------------------------------------------------------------------------------------------

void mailbox_actor::handle(change_rules&) {
  const auto before = std::exchange(rules_, port_.rules());
  // As in RabbitMQ, the time without use begins with the policy that gives one.
  if (rules_->expires && rules_->expires != before->expires) last_used_ = node_.now();
  box_.change_rules(*rules_, node_.now());
  run();
}

void mailbox_actor::handle(hold_changed& message) {
  auto& hold = *message.hold;
  if (!hold.answers.empty())
    return hold.reject({refusal::kind::precondition_failed, port_.described + " has no consumers"});
  if (hold.is != transaction_hold::stage::open) return;
  if (auto grant = admit_publishes(port_, box_, hold)) hold.grant(std::move(*grant));
}

void mailbox_actor::handle(repair& message) {
  if (!repairs_) {
    repairs_ = std::make_unique<mailbox_repairs>(
        mailbox_repairs::parts{port_, box_, writer_, arrivals_, next_, letters_});
  }
  repairs_->add(std::move(message.order));
  run();
}

void mailbox_actor::purge(purge_queue& request) {
  const auto count = box_.purge(fx());
  fault_site("mailbox.purged", port_.described);
  purges_.push_back({{std::exchange(request.from, {}), request.token}, count});
  run();
}

void mailbox_actor::handle(await_erased& request) {
  purges_.push_back({{std::exchange(request.from, {}), request.token}, 0, false, request.is_patient});
  run();
}

void mailbox_actor::answer_purges() {
  auto unanswered = std::exchange(purges_, {});
  for (auto& p : unanswered) {
    if (p.sent && p.then) {
      p.then();
    } else if (p.sent) {
      self_->send(p.who.from, reply{p.who.token, messages_removed{p.count}});
    } else {
      purges_.push_back(std::move(p));
    }
  }
}

void mailbox_actor::handle(inspect_queue& request) {
  last_used_ = node_.now();
  self_->send(std::exchange(request.from, {}),
              reply{request.token, queue_counts{box_.ready_count(), box_.told_consumer_count()}});
}

void mailbox_actor::remove() {
  for (const auto& p : std::exchange(purges_, {})) {
    if (!p.then) self_->send(p.who.from, reply{p.who.token, messages_removed{p.count}});
  }
  fault_site("mailbox.removing", port_.described);
  repairs_.reset();
  peers_.tell_cancelled(self_);
  // A queue that goes while a publish is pending counts as one that has it [amqp 26].
  box_.settle_all(fx());
  send_out();
  forget_everything();
  port_.close();
  self_->quit();
}

void mailbox_actor::handle(journal_lead_lost&) {
  removed_ = true;
  if (repairs_) repairs_->on_lead_lost();
  fx().clear();
  next_ = {};
  forget_everything();
  writer_.on_lead_lost();
}

void mailbox_actor::forget_everything() {
  records_.reset();
  parcels_.reset();
  recalls_.reset();
  box_ = mailbox{false, {}};
  noted_.clear();
  limits_.take_room();  // nobody is left to have some
  publish_lengths();
  publish_counts(node_.now());
  peers_.clear();
  purges_.clear();
}

// --- the journal ------------------------------------------------------------------------------------------------

// A round of syncs for a few acknowledgements would make the next publish wait for two.
bool mailbox_actor::lingers() {
  if (!port_.path.empty() || writer_.is_finishing() || !box_.only_erases(lingering_max) ||
      std::any_of(purges_.begin(), purges_.end(), [](const waiting_purge& p) { return !p.is_patient; }))
    return false;
  const auto now = node_.now();
  if (lingers_since_ == 0) lingers_since_ = now;
  const bool is_awaited = !unsettled_.empty() || !noted_.empty() || !next_.empty() || repairs_ || parcels_ ||
                          letters_.some_wait() || records_->wants_batch() || box_.waits_for_memory();
  const auto until = lingers_since_ + (is_awaited ? ack_linger::short_time : records_->linger().time_at(now));
  if (until <= now) return false;
  // A timer that is still to come is enough, unless it comes too late.
  if (!std::exchange(is_linger_armed_, true) || until < linger_tick_at_) {
    linger_tick_at_ = until;
    self_->delayed_send(self_, std::chrono::milliseconds{until - now}, tick{linger_tick});
  }
  return true;
}

// Returns true if the consumers keep up, and the publishers of all unwritten messages can still wait for their acks.
bool mailbox_actor::defers_write() {
  if (box_.ready_count() > box_.held_count() || !only_publishers_wait()) deadlines_.clear();
  const auto due = deadlines_.next(box_.first_unwritten(), node_.now());
  if (port_.write_due.exchange(due) != due && due != 0) node_.deferred.add(port_, due);
  return due != 0;
}

bool mailbox_actor::only_publishers_wait() const noexcept {
  return !box_.waits_for_memory() && purges_.empty() && unsettled_.empty() && noted_.empty() &&
         next_.empty() && !records_ && !repairs_ && !parcels_ && !writer_.is_finishing() &&
         port_.path.empty() && port_.retires == queue_port::retirement::none && !is_write_awaited_;
}

void mailbox_actor::write() {
  if (!writer_.is_free() || is_write_held_) return;
  const bool defers = !deadlines_.empty() && defers_write();
  if (letters_.some_wait()) box_.demand_batch();
  if (records_) [[unlikely]] {
    if (records_->wants_batch()) box_.demand_batch();
    if (lingers()) return;
    lingers_since_ = 0;
  }
  auto batch = defers ? box_.take_erasures(writer_.batch_max()) : box_.take_batch(writer_.batch_max());
  if (!purges_.empty() && !box_.has_unsent_erasures() && !box_.has_unsent_modifications()) {
    for (auto& p : purges_) p.sent = true;
  }
  if (batch.empty()) {
    release_noted(UINT64_MAX);  // what they waited for is gone
    answer_purges();
    if (writer_.is_finishing()) finish();
    return;
  }
  ++batch_count_;
  fault_site("mailbox.batch_taken", port_.described);
  auto with = take_outgoing(batch);
  if (letters_.some_wait()) [[unlikely]] {
    for (auto& p : purges_) p.sent = p.sent && !p.then;
  }
  if (records_) [[unlikely]] {
    records_->add_to(with, box_.settled_by_batch());
    if (!batch.appends.empty()) records_->linger().on_append(node_.now());
  }
  if (repairs_) [[unlikely]]
    repairs_->on_batch_taken();
  if (parcels_) [[unlikely]] {
    if (const auto record = parcels_->take_record()) write_parcels(port_, *record, with);
  }
  if (recalls_) [[unlikely]]
    recalls_->add_record(with);
  if (with.empty() && needs_no_answer(batch)) return writer_.write_unawaited(std::move(batch));
  writer_.write(std::move(batch), std::move(with));
}

// The batch only erases what consumers have acknowledged, and the queue has nothing else to do.
bool mailbox_actor::needs_no_answer(const journal_batch& batch) const noexcept {
  return batch.appends.empty() && !batch.moves && batch.counts.empty() && !box_.has_unsent() &&
         only_publishers_wait();
}

void mailbox_actor::handle(journal_written&) {
  if (!writer_.on_written()) return;
  node_.reached("commit.answered");
  fault_site("mailbox.written", port_.described);
  if (records_) [[unlikely]]
    records_->on_written();
  letters_.on_written();
  if (letters_.publishers_wait()) {
    journal_batch rest;
    rest.moves = true;
    box_.on_not_committed(std::move(rest), fx());
  } else {
    box_.on_committed(fx());
  }
  release_noted(batch_count_);
  if (repairs_) [[unlikely]]
    repairs_->on_batch_answered(true);
  if (parcels_) [[unlikely]]
    parcels_->on_recorded(true);
  answer_purges();
  run();
}

void mailbox_actor::handle(journal_unwritten& message) {
  if (!writer_.on_unwritten(message, next_)) return;
  if (records_) records_->on_unwritten(next_);
  const bool erased = message.batch.erasures.empty() && annotations_size_of(message.batch) == 0;
  if (message.with_written) {
    letters_.on_written();
    message.batch.moves = letters_.publishers_wait();
  } else {
    letters_.on_unwritten();
  }
  decrypt_unwritten(node_, message.batch);
  box_.on_not_committed(std::move(message.batch), fx());
  release_noted(UINT64_MAX);
  if (repairs_) repairs_->on_batch_answered(message.with_written);
  if (parcels_) parcels_->on_recorded(message.with_written);
  if (erased) answer_purges();
  for (auto& p : purges_) p.sent = false;
  if (writer_.is_finishing() && !box_.has_unsent_erasures() && next_.empty()) {
    // For what is left there is no room, and nobody was told that it would survive.
    send_out();
    return finish();
  }
  writer_.try_later();
  run();
}

void mailbox_actor::handle(finish_queue& message) {
  if (writer_.finish(message)) run();
}

// All else is written. An actor that ends alone is soon back, and its mailbox stays; the next start of the node is to know of
// deliveries, too.
void mailbox_actor::finish() {
  auto last = node_.stopping && !deliveries_told_ ? box_.take_last_batch() : journal_batch{};
  if (last.empty()) return self_->quit();
  deliveries_told_ = true;
  writer_.write(std::move(last));
}

// --- the steps of `run` -----------------------------------------------------------------------------------------

void mailbox_actor::run(std::int64_t now) {
  if (writer_.await_answer()) box_.on_committed(fx());
  if (repairs_) [[unlikely]]
    repairs_->go_on(fx());
  dispatch(now);
  if (parcels_) [[unlikely]]
    collect_parcels();
  hold_back_noted();
  const bool has_held_back = holds_back_letters(*rules_, box_.waiting_dead_count());
  take_effects(now);
  if (has_held_back && !holds_back_letters(*rules_, box_.waiting_dead_count())) [[unlikely]]
    arm_expiry(now, now);
  for (const auto& one : box_.take_departures()) node_.discards.count(one);
  fault_site("mailbox.dispatched", port_.described);
  publish_lengths();
  send_out();
  arm_expiry(now, unused_at());
  write();
  publish_counts(now);
  end_run(now);
  writer_.encrypt_early();
}

void mailbox_actor::collect_parcels() {
  const auto uncounted = parcels_->collect(fx());
  node_.counters.delivered->inc(static_cast<std::int64_t>(uncounted));
  port_.figures().add(queue_event::delivered, uncounted);
}

void mailbox_actor::load() {
  auto messages = writer_.load(*std::exchange(fx().load, std::nullopt));
  box_.on_loaded(messages);
}

void mailbox_actor::dispatch(std::int64_t now) {
  if (recalls_) [[unlikely]]
    recalls_->remove_recalled(fx());
  limits_.take_room();
  if (box_.has_selectors()) [[unlikely]]
    return dispatch_with_selectors(now);
  dispatch_plain(now);
}

void mailbox_actor::dispatch_with_selectors(std::int64_t now) {
  if (!letters_.some_wait()) box_.forget_selected();
  scan_budget budget;
  const auto read = reader();
  box_.select(mailbox::select_pass::before_dispatch, budget, read, fx(), now);
  dispatch_plain(now);
  box_.select(mailbox::select_pass::after_dispatch, budget, read, fx(), now);
  node_.counters.scanned->inc(static_cast<std::int64_t>(budget.count));
}

void mailbox_actor::dispatch_plain(std::int64_t now) {
  box_.dispatch(fx(), now);
  while (fx().load) {
    load();
    box_.dispatch(fx(), now);
  }
}

void mailbox_actor::send_out() {
  if (!unsettled_.empty() && (removed_ || !box_.waits_for_memory())) [[unlikely]] {
    fx().settlements.insert(fx().settlements.end(), unsettled_.begin(), unsettled_.end());
    unsettled_ = {};
  }
  if (records_) [[unlikely]]
    records_->answer(self_, fx().settlements, removed_);
  if (!fx().deliveries.empty())
    node_.counters.delivered->inc(static_cast<std::int64_t>(fx().deliveries.size()));
  peers_.send(self_, fx(), fx().deliveries.empty() ? nullptr : &port_.figures());
  fx().clear();
}

void mailbox_actor::arm_expiry(std::int64_t now, std::optional<std::int64_t> other) {
  auto due = box_.next_expiry();
  if (other) due = std::min(due.value_or(INT64_MAX), *other);
  if (!due || (!expiries_armed_.empty() && expiries_armed_.back() <= *due)) return;
  expiries_armed_.push_back(*due);
  self_->delayed_send(self_, std::chrono::milliseconds{std::max<std::int64_t>(0, *due - now) + 1},
                      tick{expiry_tick});
}

void mailbox_actor::on_expiry_tick() noexcept {
  if (!expiries_armed_.empty()) expiries_armed_.pop_back();
}

void mailbox_actor::publish_lengths() {
  port_.ready.store(box_.ready_count(), std::memory_order_relaxed);
  port_.held.store(box_.held_count(), std::memory_order_relaxed);
  port_.delayed.store(box_.delayed_count(), std::memory_order_relaxed);
  port_.dead_waiting.store(box_.waiting_dead_count(), std::memory_order_relaxed);
  port_.consumers.store(box_.consumer_count(), std::memory_order_relaxed);
  port_.ready_size.store(box_.ready_size(), std::memory_order_relaxed);
  if (port_.is_federated.load(std::memory_order_relaxed)) [[unlikely]]
    port_.is_starved = box_.has_starved_consumer();
  stored_.set(box_.whole_count(), box_.whole_size());
  // A durable actor reports its own head, because its held messages wait, too.
  if (!port_.path.empty()) return;
  const auto next = box_.next_in_turn();
  if (next) arrivals_.forget_before(*next);
  port_.head_since.store(next ? arrivals_.time_of(*next) : 0, std::memory_order_relaxed);
  const auto seconds = next ? head_timestamp_.of(*next, box_, node_.store, port_.id) : 0;
  if (seconds != 0 || port_.known_figures() != nullptr)
    port_.figures().head_timestamp.store(seconds, std::memory_order_relaxed);
  if (rules_->single_active) [[unlikely]]
    port_.active_consumer.store(box_.active_consumer().value_or(consumer_id{}).value,
                                std::memory_order_relaxed);
}

void mailbox_actor::publish_counts(std::int64_t now) {
  box_.limit_memory(node_.share_memory(box_.resident_size(), counted_));
  port_.resident.store(box_.resident_size(), std::memory_order_relaxed);
  if (port_.known_figures() != nullptr || box_.ready_count() != 0 || box_.consumer_count() != 0)
    port_.figures().publish(now, box_.ready_count(), box_.held_count(), box_.consumer_count());
}

}  // namespace posthorn

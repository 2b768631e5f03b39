#include "broker/queues/topology/stateful_exchange.hpp"

#include "actors/supervisor.hpp"
#include "base/backoff.hpp"
#include "base/fault_injection.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/replication.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/queues/clients/queue_peers.hpp"
#include "broker/queues/dead_letters/kept_queue.hpp"
#include "broker/queues/loading/mailbox_scan.hpp"
#include "broker/queues/port_factory.hpp"
#include "broker/queues/removed_queue.hpp"
#include "broker/queues/replication/leader_records.hpp"
#include "broker/queues/replication/succession.hpp"
#include "broker/queues/salvaged_state.hpp"
#include "broker/queues/topology/scheduled_delivery.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/queues/writing/batch_encryption.hpp"
#include "broker/queues/writing/batch_writer.hpp"
#include "broker/queues/writing/delivery_watch.hpp"
#include "broker/queues/writing/guarded_receivers.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "broker/queues/writing/target_capacity.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/queue/deduplication.hpp"
#include "persist/replicas/replicas.hpp"
#include "persist/tables/seen_table.hpp"

#include <algorithm>
#include <charconv>
#include <deque>
#include <iterator>
#include <limits>
#include <map>
#include <unordered_map>
#include <utility>

namespace posthorn {

namespace {

// So much goes on to queues with one batch: about two milliseconds of a commit. One message may be larger.
constexpr std::size_t due_count_max = 512, due_size_max = std::size_t{1} << 20;
// One handler cancels so many messages for an operator.
constexpr std::size_t cancelled_at_once_max = 1000;
// After each batch, so many of the remembered keys are looked at, whether they can be forgotten.
constexpr std::size_t looked_at_max = 256;

// The clock may be set: nothing is waited for longer than this without another look at it.
constexpr std::int64_t look_delay = 60'000;  // milliseconds
// After a start, the program has so long to add the kinds of the actors that are bound.
constexpr std::int64_t kinds_wait_max = 30'000, kinds_look_delay = 100;  // milliseconds
// Beside batch_writer::retry_tick.
constexpr std::uint64_t go_on_tick = 2, poll_tick = 3, first_due_tick = 4;
// The actor polls at this interval while it waits for something that sends it no message.
constexpr std::chrono::milliseconds exchange_poll_interval{10};
// A confirm waits up to this many milliseconds for outboxes to deliver. The messages are safe before that.
constexpr std::int64_t delivery_wait_max = 2000;
// The exchange checks at least this often, in milliseconds, whether a full queue has capacity again.
constexpr std::int64_t blocked_retry_delay_max = 250;

// The same as for a queue: see port_factory.cpp.
const child_spec exchange_actor_rules{.name = "",
                                      .restart = restart_kind::transient,
                                      .shutdown = shutdown_rule::within(std::chrono::seconds{3}),
                                      .handler_limit = std::chrono::seconds{1},
                                      .budget = restart_intensity{1000, std::chrono::seconds{10}}};

// The publisher of messages that wait and have to be known again when they are stored.
constexpr publisher_id own_tickets{std::numeric_limits<std::uint64_t>::max()};

std::optional<deduplication_rules> rules_of(const exchange_definition& exchange) {
  const auto arguments = decode_table(std::as_bytes(std::span{exchange.arguments}));
  if (!arguments) return std::nullopt;
  auto type = exchange.type;
  if (type == exchange_type::delayed) {
    const auto inner = delayed_type_of(*arguments);
    if (const auto* known = std::get_if<exchange_type>(&inner)) type = *known;
  }
  const auto rules = deduplication_of_exchange(to_string(type), *arguments);
  const auto* valid = std::get_if<std::optional<deduplication_rules>>(&rules);
  return valid != nullptr ? *valid : std::nullopt;
}

// The scheduler remembers this many delayed sends, each until it is due.
constexpr deduplication_rules scheduler_deduplication{.size_max = 100'000, .on_disk = true};

// An actor would handle only one copy of a repeated send, but a second copy would arrive after the first was cancelled.
// Returns nullopt unless the message is such a send. Its body is part of the key, because a conflict must reach the actor.
std::optional<deduplication_key> key_of_delayed_send(const node_context& node, const envelope& message) {
  const auto properties = message.properties();
  if (!message.exchange().empty() || !is_scheduled(properties) || reply_to_of(properties) ||
      !node.durable->knows(message.routing_key()))
    return std::nullopt;
  const auto headers = decode_table(headers_of(properties));
  if (!headers) return std::nullopt;
  field_table identity;
  for (const std::string_view name :
       {requests::key_header, std::string_view{"x-once-sender"}, std::string_view{"x-once-number"}}) {
    if (const auto* const value = headers->find(name)) identity.add(std::string{name}, *value);
    if (name == requests::key_header && !identity.empty()) break;
  }
  if (identity.empty()) return std::nullopt;
  identity.add("to", field_value::of_string(message.routing_key()));
  identity.add("type", field_value::of_string(text_property(properties, property::type).value_or("")));
  std::string head;
  encode_table(identity, head);
  const auto digest = requests::scoped_digest(
      head, {reinterpret_cast<const char*>(message.body().data()), message.body().size()});
  constexpr int base = 16;
  constexpr std::size_t digit_count = 16;
  deduplication_key out;
  (void)std::from_chars(digest.data(), &digest[digit_count], out.high, base);
  (void)std::from_chars(&digest[digit_count], &digest[2 * digit_count], out.low, base);
  return out;
}

class exchange_logic final : public salvageable_logic {
public:
  exchange_logic(queue_port& port, const exchange_definition& exchange, const recovered_mailbox& recovered,
                 const recovered_exchange& kept)
      : port_{port},
        origin_{*port.origin},
        node_{origin_.node},
        is_scheduler_{is_scheduler(exchange)},
        waiting_{port.durable},
        writer_{port} {
    // In order, each is entered at the end.
    auto sorted = kept.waiting;
    std::sort(sorted.begin(), sorted.end());
    for (const auto& id : sorted) waiting_.restore(id.at, id.due);
    waiting_.skip_to({std::max(recovered.last, recovered.used).value + 1});
    if (port.is_replicated()) records_ = std::make_unique<leader_records>(port, recovered);
    if (auto rules = is_scheduler_ ? scheduler_deduplication : rules_of(exchange)) {
      // A leader can change while no node restarts, so even a cache that is only in memory is replicated.
      is_on_disk_ = rules->on_disk = records_ || (rules->on_disk && port.durable);
      seen_.emplace(*rules);
      if (is_on_disk_) {
        for (const auto& s : kept.seen) seen_->restore(s);
      }
    }
    publish_counts();
  }

  void begin(worker_actor::pointer self, bool) override {
    self_ = self;
    if (is_gone_) return self_->quit();
    writer_.begin(self_);
    is_going_on_ = is_polling_ = false;  // the predecessor's timers ended with it
    armed_for_ = 0;
    peers_.watch_all(self_);
    run();
  }

  void on(queue_message& message) override {
    std::visit([this](auto& m) { handle(m); }, message);
  }
  void discard(queue_message& message) override { std::visit(removed_queue{port_.described}, message); }
  void on_idle() override {
    if (is_retiring() && !is_removed_ && !is_gone_) [[unlikely]]
      retire();
  }
  void on_tick(const tick& t) override {
    if (t.number == batch_writer::retry_tick) {
      writer_.on_tick();
    } else if (t.number == go_on_tick) {
      is_going_on_ = false;
    } else if (t.number == poll_tick) {
      is_polling_ = false;
    } else if (t.number != first_due_tick + timer_) {
      return;  // it was set anew since
    } else {
      armed_for_ = 0;
    }
    run();
    on_idle();
  }
  void on_down(const caf::down_msg& down) override { (void)peers_.remove(down); }

  void salvage(salvaged_state& into) override {
    into.is_removed = is_removed_ || is_gone_;
    into.is_open = is_open();
    into.take_over_from(writer_);
    peers_.salvage(into);
    if (records_) records_->salvage(into);
    cancel_reservations(outgoing_);
    const result<std::uint64_t> retry = overloaded(port_.described + " failed and was restarted: try again");
    for (auto& o : orders_) o.order->answer(retry);
    for (auto& o : clearing_) o.order->answer(retry);
  }

private:
  // A publish that goes on, or waits under a ticket.
  struct publish {
    publisher_id from{};
    std::uint64_t number = 0;
    std::optional<deduplication_key> key;
  };

  // These publishes are committed, and outboxes are delivering their messages.
  struct delivering {
    std::vector<publish> publishes;
    std::vector<std::weak_ptr<void>> watches;
    std::int64_t until = 0;
  };

  // The due messages that one handler has read so far.
  struct due_budget {
    std::size_t count = 0, size = 0;
    [[nodiscard]] bool is_spent() const noexcept { return count >= due_count_max || size >= due_size_max; }
  };

  // A full queue that due messages wait for, and the last attempt to release the first of them.
  struct blocker {
    std::weak_ptr<queue_port> queue;
    std::weak_ptr<const topology> routed_by;
    delayed_id first{};
    std::uint64_t size = 0;  // of its body
  };

  // Nobody asks these of an exchange.
  template <class Message>
  void handle(Message& message) {
    removed_queue{port_.described}(message);
  }

  // --- messages come ---

  void handle(publish_batch& message) {
    if (is_removed_) return removed_queue{port_.described}(message);
    if (!records_ || !records_->admit(message)) peers_.take_publishes(self_, message);
    node_.reached("publish.received");
    fault_site("mailbox.received", port_.described);
    std::move(message.messages.begin(), message.messages.end(), std::back_inserter(incoming_));
    take_in();
    node_.reached("publish.accepted");
    fault_site("mailbox.accepted", port_.described);
    run();
  }

  void handle(arrived& message) {
    port_.take_reserved(message.stored);
    if (is_removed_) return;
    waiting_.arrive(message.stored);
    node_.reached("arrived");
    fault_site("mailbox.arrived", port_.described);
    let_wait(message.unstored);
    run();
  }

  // Stops at a message whose outbox is busy. The publish budget limits how many messages wait behind it.
  void take_in() {
    const auto now = node_.now();
    std::vector<arrival> to_wait;
    for (; !incoming_.empty(); incoming_.pop_front()) {
      auto& m = incoming_.front();
      publish p{m.from, m.number, std::nullopt};
      if (!port_.delays || delay_of(m.message->properties()) == 0) {
        const auto to = targets_of(m.message);
        // The exchange may have been recovered under another id, and then nothing may be confirmed here.
        if (records_ && to.ports.empty() && !is_in_snapshot()) break;
        const auto least = least_capacity(to, now);
        if (least == capacity::outbox_busy) break;
        if (seen_ && !is_new(*m.message, p, now)) continue;
        if (least == capacity::free) {
          pass(m.message, to, p, now);
        } else {
          settle(p, true);
        }
        continue;
      }
      if (seen_ && !is_new(*m.message, p, now)) continue;
      if (p.key) {
        tickets_.emplace(++last_ticket_, p);
        m.from = own_tickets;
        m.number = last_ticket_;
      }
      to_wait.push_back(std::move(m));
    }
    let_wait(to_wait);
  }

  // The publisher of a duplicate is told now, or with the original's.
  bool is_new(const envelope& message, publish& p, std::int64_t now) {
    p.key = is_scheduler_ ? key_of_delayed_send(node_, message) : deduplication_key_of(message.properties());
    if (!p.key) return true;
    p.key = key_to_remember(port_, *seen_, *p.key, now);
    const auto ttl =
        is_scheduler_ ? std::optional{std::min(delay_of(message.properties()), requests::delay_max.count())}
                      : deduplication_ttl_of(message.properties());
    switch (seen_->see(*p.key, now, ttl)) {
      case seen_messages::verdict::fresh: return true;
      case seen_messages::verdict::duplicate: fx_.settle(p.from, p.number); break;
      case seen_messages::verdict::pending: duplicates_.emplace(*p.key, p); break;
    }
    node_.counters.deduplicated->inc();
    return false;
  }

  // Their sequences are taken from the port, where others reserve theirs.
  void let_wait(std::vector<arrival>& messages) {
    if (messages.empty()) return;
    const auto last = port_.last_sequence.fetch_add(messages.size(), std::memory_order_relaxed);
    waiting_.skip_to({last + 1});
    waiting_.publish(messages, node_.now());
  }

  // --- messages go on ---

  struct destinations {
    std::vector<std::shared_ptr<queue_port>> ports;
    std::string without_kind;  // an actor that is bound, and whose kind the program lacks
    topology_ptr where;        // It keeps the names in `histories` alive.
    std::vector<std::string_view> histories;
    bool lacks_exchange = false;  // A scheduled message was published to one that is deleted.
  };

  // The queues that it goes to from here; each of them with the port that takes it. A scheduled message
  // starts from the exchange to which it was published.
  destinations targets_of(const envelope_ptr& message, bool was_scheduled = false) {
    destinations out;
    const auto vhost = origin_.vhost.lock();
    if (!vhost) return out;
    const auto& where = out.where = vhost->snapshot();
    const auto* exchange = where->find_exchange(origin_.name);
    if (exchange == nullptr || exchange->definition.id != port_.id) return out;
    if (was_scheduled) exchange = where->find_exchange(message->exchange());
    out.lacks_exchange = exchange == nullptr;
    if (out.lacks_exchange) return out;
    std::vector<queue_ptr> queues;
    where->route(*exchange, message->routing_key(), message->properties(), queues,
                 {.chance = node_.next_chance(),
                  .histories = &out.histories,
                  .by_key_alone = message->by_key_alone(),
                  .is_first = true,
                  .message = message.get()});
    for (const auto& queue : queues) {
      if (queue->port == nullptr) continue;
      if (auto port = node_.durable->port_for(*queue)) {
        out.ports.push_back(std::move(port));
      } else {
        out.without_kind = queue->name;
      }
    }
    // The default exchange leads to durable actors, too.
    if (queues.empty() && exchange->definition.name.empty() && node_.actors_vhost.lock() == vhost)
      out.ports = node_.durable->route(*where, *message, {});
    return out;
  }

  capacity least_capacity(const destinations& to, std::int64_t now) {
    auto least = to.without_kind.empty() ? capacity::free : capacity::full;
    for (const auto& port : to.ports) least = std::max(least, capacity_of(origin_.journal, *port, now));
    return least;
  }

  // A due message is confirmed already and cannot be rejected. That of a replicated exchange therefore waits
  // in an outbox for a queue with a limit. In all other cases the caller has checked the queue's capacity.
  void send_on(envelope_ptr message, const destinations& to, bool is_due, std::int64_t now) {
    if (!to.histories.empty()) outgoing_.note_passage(origin_.vhost.lock(), to.histories, message);
    node_.mark_fan_out(message, to.ports.size());
    if (node_.flows.is_on() && to.where) [[unlikely]] {
      const flow_end self{flow_role::exchange, origin_.name};
      outgoing_.flows.add_route(node_.flows, to.where->vhost(), self, "", to.ports);
    }
    const auto& from = origin_.journal;
    for (const auto& port : to.ports) {
      const bool is_limited = rejects_overflow(*port);
      // One that closes meanwhile goes with what it has.
      const bool is_added = is_due && is_limited && records_
                                ? outgoing_.add_through_outbox(from, *port, message, now)
                                : outgoing_.add(from, *port, message, now);
      if (is_added && (is_limited || node_.others != nullptr)) outgoing_.claim_capacity(*message);
      if (is_added && is_limited) outgoing_.parcels.back().messages.is_admitted = true;
    }
    if (to.ports.empty()) node_.counters.unroutable->inc();
    waiting_.demand_batch();
  }

  // At once: with the next batch.
  void pass(const envelope_ptr& message, const destinations& to, const publish& p, std::int64_t now) {
    // A message that went nowhere is not remembered.
    if (to.ports.empty() && p.key) seen_->on_refused(*p.key);
    send_on(message, to, false, now);
    passing_.push_back(p);
  }

  // A led port may start before the snapshot that contains its exchange is published.
  [[nodiscard]] bool is_in_snapshot() const {
    const auto vhost = origin_.vhost.lock();
    const auto where = vhost ? vhost->snapshot() : nullptr;
    const auto* exchange = where ? where->find_exchange(origin_.name) : nullptr;
    return exchange != nullptr && exchange->definition.id == port_.id;
  }

  [[nodiscard]] bool lacks_kinds() const {
    const auto vhost = origin_.vhost.lock();
    bool lacks = false;
    if (!vhost) return lacks;
    vhost->snapshot()->for_each_queue([&](const queue_ptr& queue) {
      lacks = lacks || (queue->of_actor && !node_.durable->knows(queue->name));
    });
    return lacks;
  }

  // Messages that fell due while the node was down would go on before the program has added its kinds of actors.
  bool waits_for_kinds(std::int64_t now) {
    if (now >= waits_for_kinds_until_ || waiting_.next_due().value_or(now + 1) > now) return false;
    if (now < next_look_) return true;
    if (lacks_kinds()) {
      next_look_ = now + kinds_look_delay;
      return true;
    }
    waits_for_kinds_until_ = 0;
    return false;
  }

  // Sends on the messages that are due, as many as go into a batch.
  void take_due(std::int64_t now) {
    if (is_retiring() || waits_for_kinds(now) || waiting_.next_due().value_or(now + 1) > now) return;
    if (records_ && !is_in_snapshot()) {
      next_look_ = now + exchange_poll_interval.count();
      return;
    }
    for (due_budget budget; !budget.is_spent();) {
      const auto id = waiting_.first_due(now);
      if (!id) return;
      release(*id, budget, now);
    }
  }

  // Sends a due message on, or blocks it if one of its queues is full.
  void release(const delayed_id& id, due_budget& budget, std::int64_t now) {
    auto message = waiting_.find_unstored(id.at);
    if (!message) message = load(id.at);
    ++budget.count;
    budget.size += message->bytes().size();
    auto next = released(*message);
    if (!next) {
      if (keep_due(id, message, {keep_reason::undeliverable, "", next.error().text}, now))
        waiting_.take(id, fx_);
      return;
    }
    (*next)->set_trace_mark(message->trace_mark());
    const auto to = targets_of(*next, is_scheduler(*port_.exchange) && is_scheduled(message->properties()));
    const auto size = (*next)->body().size();
    if (const auto full = blocker_of(id, to, size)) {
      waiting_.block(id, full->id);
      if (waiting_.first_blocked_by(full->id) == id) blockers_[full->id] = {full, to.where, id, size};
      return;
    }
    if (to.ports.empty() && may_be_for_unknown_kind(**next, now)) {
      waiting_.block(id, port_.id);
      blockers_.try_emplace(port_.id);
      return;
    }
    if (const auto why = why_kept(**next, to); why && !keep_due(id, *next, *why, now)) return;
    waiting_.take(id, fx_);
    send_on(*next, to, true, now);
  }

  // Returns nullopt if the message reaches all its receivers, or may be dropped.
  [[nodiscard]] static std::optional<keeping> why_kept(const envelope& message, const destinations& to) {
    if (!to.without_kind.empty())
      return keeping{keep_reason::no_kind, to.without_kind,
                     "the program lacked the actor's kind when it was due"};
    if (to.lacks_exchange && message.persistent())
      return keeping{keep_reason::no_queue, "", "its exchange did not exist when it was due"};
    if (!to.ports.empty() || !is_kept_without_queue(message)) return std::nullopt;
    return keeping{keep_reason::no_queue, message.routing_key(),
                   "no queue or actor had this name when it was due"};
  }

  // Returns false if the message is blocked, because the queue of kept messages cannot take it now.
  bool keep_due(const delayed_id& id, const envelope_ptr& message, const keeping& why, std::int64_t now) {
    const auto vhost = origin_.vhost.lock();
    const auto letter = without_private_key(message);
    if (vhost && keep(node_, *vhost, origin_.journal, outgoing_, *letter, why, now) == keep_outcome::kept) {
      waiting_.demand_batch();
      return true;
    }
    const auto behind = vhost ? vhost->keeper->id : port_.id;
    waiting_.block(id, behind);
    blockers_.try_emplace(behind);
    return false;
  }

  // A scheduled message can name an actor without a binding, which `waits_for_kinds` does not see.
  [[nodiscard]] bool may_be_for_unknown_kind(const envelope& message, std::int64_t now) const {
    return now < started_at_ + kinds_wait_max && message.exchange().empty() &&
           message.routing_key().find('/') != std::string_view::npos;
  }

  // Returns a target that is full or that an earlier message waits for, or null if the message can go on.
  // A replicated exchange blocks nothing, because its messages wait in outboxes.
  [[nodiscard]] std::shared_ptr<queue_port> blocker_of(const delayed_id& id, const destinations& to,
                                                       std::uint64_t size) const {
    if (records_) return nullptr;
    for (const auto& port : to.ports) {
      auto queue = port_within(origin_.journal, *port);
      if (!queue) continue;
      const auto first = waiting_.first_blocked_by(queue->id);
      if ((first && *first < id) || !has_capacity_for(*queue, size)) return queue;
    }
    return nullptr;
  }

  // Returns true, without reading the store, if a new attempt would block the queue's first message again.
  [[nodiscard]] bool stays_blocked(const blocker& known, const delayed_id& first) const {
    const auto queue = known.queue.lock();
    const auto vhost = origin_.vhost.lock();
    return queue && vhost && known.first == first && known.routed_by.lock() == vhost->snapshot() &&
           !has_capacity_for(*queue, known.size);
  }

  // Queues do not report that they have capacity again, so the exchange polls: often while messages flow,
  // and rarely while none does.
  void retry_blocked(std::int64_t now) {
    if (blockers_.empty() || is_retiring() || now < retry_at_) return;
    const auto count_before = waiting_.count();
    due_budget budget;
    for (auto entry = blockers_.begin(); entry != blockers_.end();) {
      auto first = waiting_.first_blocked_by(entry->first);
      while (first && !budget.is_spent() && !stays_blocked(entry->second, *first)) {
        release(*first, budget, now);
        const auto tried = std::exchange(first, waiting_.first_blocked_by(entry->first));
        if (first == tried) break;
      }
      entry = first ? std::next(entry) : blockers_.erase(entry);
    }
    const bool flows = waiting_.count() < count_before || budget.is_spent();
    retry_delay_ = flows ? 1 : next_backoff(retry_delay_, 1, blocked_retry_delay_max);
    retry_at_ = now + retry_delay_;
  }

  envelope_ptr load(sequence at) {
    auto messages = writer_.load({{at, at}, 1, 0});
    if (messages.empty() || messages.front().at != at) {
      node_.on_fatal("message " + std::to_string(at.value) + " of " + port_.described +
                     " is no longer in the store");
    }
    return std::move(messages.front().message);
  }

  // --- what publishers are told ---

  void settle(const publish& p, bool is_refused = false) {
    fx_.settle(p.from, p.number, is_refused);
    if (!p.key) return;
    if (is_refused) {
      seen_->on_refused(*p.key);
    } else {
      seen_->on_stored(*p.key);
    }
    const auto [first, end] = duplicates_.equal_range(*p.key);
    for (auto d = first; d != end; ++d) fx_.settle(d->second.from, d->second.number, is_refused);
    duplicates_.erase(first, end);
  }

  // A ticket that is settled settles the publish that has it.
  void settle_tickets() {
    auto said = std::exchange(fx_.settlements, {});
    for (const auto& s : said) {
      if (s.by != own_tickets) {
        fx_.settlements.push_back(s);
        continue;
      }
      for (auto number = s.first; number <= s.last; ++number) {
        const auto found = tickets_.find(number);
        if (found == tickets_.end()) continue;
        const auto p = found->second;
        tickets_.erase(found);
        settle(p);
      }
    }
  }

  // The batch with the copies of `passing_under_way_` is committed.
  void on_passed() {
    if (passing_under_way_.empty()) return;
    delivering_.push_back({std::exchange(passing_under_way_, {}), std::exchange(watches_under_way_, {}),
                           node_.now() + delivery_wait_max});
  }

  void settle_delivered() {
    const bool is_ending = is_removed_ || writer_.is_finishing();
    for (; !delivering_.empty(); delivering_.pop_front()) {
      auto& oldest = delivering_.front();
      while (!oldest.watches.empty() && oldest.watches.back().expired()) oldest.watches.pop_back();
      if (!oldest.watches.empty() && !is_ending && node_.now() < oldest.until) return;
      for (const auto& p : oldest.publishes) settle(p);
    }
  }

  // Returns the publishes that the batch which was just taken settles when it is committed.
  [[nodiscard]] std::vector<settlement> settled_by_batch() const {
    effects out;
    for (const auto& s : waiting_.settled_by_batch()) {
      if (s.by != own_tickets) {
        out.settlements.push_back(s);
        continue;
      }
      for (auto number = s.first; number <= s.last; ++number) {
        if (const auto found = tickets_.find(number); found != tickets_.end())
          out.settle(found->second.from, found->second.number);
      }
    }
    for (const auto& p : passing_) out.settle(p.from, p.number);
    return std::move(out.settlements);
  }

  void answer_publishers() {
    settle_tickets();
    publish_counts();  // A client that is answered may ask the management API next.
    if (records_) records_->answer(self_, fx_.settlements, is_removed_);
    peers_.send(self_, fx_);
    fx_.clear();
  }

  // --- operators ---

  void handle(ask_exchange& message) {
    auto& order = *message.order;
    if (is_removed_) return;
    using kind = exchange_order::kind;
    if (order.what == kind::list) return order.answer(list(order));
    pending_order asked{std::move(message.order)};
    if (asked.order->what == kind::cancel_all) {
      asked.left = waiting_.count();
      clearing_.push_back(std::move(asked));
    } else {
      for (auto id : asked.order->which) {
        id.due = node_.clock.time_of(id.due);
        asked.count += waiting_.cancel(id, fx_) ? 1U : 0U;
      }
      orders_.push_back(std::move(asked));
    }
    run();
  }

  result<std::vector<waiting_message>> list(const exchange_order& order) {
    std::vector<waiting_message> out;
    const delayed_id from{node_.clock.time_of(order.from.due), order.from.at};
    for (auto id : waiting_.list(from, order.count_max)) {
      auto message = waiting_.find_unstored(id.at);
      if (!message) message = load(id.at);
      id.due = node_.clock.date_of(id.due);
      out.push_back({id, std::string{message->routing_key()},
                     std::string{message_id_of(message->properties()).value_or("")}, message->body().size(),
                     message->exchange().empty()});
    }
    return out;
  }

  void clear_some() {
    auto& asked = clearing_.front();
    const auto count = waiting_.purge(std::min<std::uint64_t>(asked.left, cancelled_at_once_max), fx_);
    asked.count += count;
    asked.left = count == 0 ? 0 : asked.left - count;
    if (asked.left != 0) return;
    orders_.push_back(std::move(asked));
    clearing_.pop_front();
  }

  void answer_orders() {
    auto unanswered = std::exchange(orders_, {});
    for (auto& o : unanswered) {
      if (o.is_sent) {
        o.order->answer(result<std::uint64_t>{o.count});
      } else {
        orders_.push_back(std::move(o));
      }
    }
  }

  // --- removal ---

  // Messages that were taken from publishers to go on at once still go on: they were here before the exchange went.
  void handle(queue_removed_now& message) {
    const auto until_done = std::move(message.self);
    is_removed_ = true;
    for (const auto& m : std::exchange(incoming_, {})) fx_.settle(m.from, m.number);
    waiting_.settle_all(fx_);
    settle_tickets();
    waiting_ = delayed_messages{port_.durable};
    orders_.clear();
    clearing_.clear();
    outgoing_.writes.seen.clear();
    outgoing_.writes.records.clear();
    port_.close_to_others();
    publish_counts();
    send_rest();
  }

  void send_rest() {
    if (writer_.is_free()) {
      if (outgoing_.empty()) return end();
      journal_batch last;
      last.moves = true;
      send_batch(std::move(last));
    }
    answer_publishers();
    // Its lead no longer knows this port, so only a tick reveals that the lead has ended.
    if (records_) poll_again();
  }

  void end() {
    is_gone_ = true;
    settle_delivered();
    for (const auto& p : std::exchange(passing_, {})) settle(p);
    for (const auto& [key, p] : std::exchange(duplicates_, {})) fx_.settle(p.from, p.number);
    answer_publishers();
    peers_.clear();
    port_.close();
    self_->quit();
  }

  void handle(finish_queue& message) {
    if (!writer_.finish(message)) return;
    if (!is_open()) return self_->quit();
    run();
  }

  // --- a group adopts the exchange: succession.hpp ---

  [[nodiscard]] bool is_retiring() const noexcept { return port_.retires == queue_port::retirement::due; }

  void retire() {
    if (!writer_.is_free() || waiting_.has_unsent() || !incoming_.empty() || !delivering_.empty() ||
        !clearing_.empty() || port_.in.depth() != 0)
      return;
    if (seen_ && !std::exchange(is_on_disk_, true)) {
      // The group takes over the cache from the store.
      for (const auto& one : seen_->all()) outgoing_.writes.seen.push_back({port_.id, one});
      waiting_.demand_batch();
      return run();
    }
    if (!end_retirement(port_)) return;
    forget_everything();
    self_->quit();
  }

  void forget_everything() {
    is_gone_ = true;
    waiting_ = delayed_messages{port_.durable};
    seen_.reset();
    incoming_.clear();
    delivering_.clear();
    outgoing_ = {};
    peers_.clear();
    publish_counts();
  }

  // --- a replicated exchange gets its lead, and loses it ---

  [[nodiscard]] bool is_open() const noexcept { return !records_ || has_taken_over_; }

  void handle(take_over&) {
    has_taken_over_ = true;
    run();
  }

  // Publishers are told nothing: their nodes send the publishes to the next leader.
  void handle(journal_lead_lost&) {
    const result<std::uint64_t> retry = overloaded(port_.described + " is changing its leader: try again");
    for (auto& o : orders_) o.order->answer(retry);
    for (auto& o : clearing_) o.order->answer(retry);
    forget_everything();
    records_.reset();
    writer_.on_lead_lost();
  }

  // --- the journal ---

  void handle(journal_written&) {
    if (!writer_.on_written()) return;
    if (records_) records_->on_written();
    fault_site("mailbox.written", port_.described);
    seen_under_way_.clear();
    if (!is_removed_) waiting_.on_committed(fx_);
    on_passed();
    if (is_removed_) return send_rest();
    settle_tickets();
    answer_orders();
    if (seen_) seen_->expire(node_.now(), looked_at_max);
    run();
  }

  void handle(journal_unwritten& message) {
    if (!writer_.on_unwritten(message, outgoing_)) return;
    if (records_) records_->on_unwritten(outgoing_);
    if (message.with_written) {
      // A lead writes no records with a batch whose messages it holds back.
      auto& records = outgoing_.writes.records;
      records.insert(records.begin(), seen_under_way_.begin(), seen_under_way_.end());
      on_passed();
    }
    passing_.insert(passing_.begin(), passing_under_way_.begin(), passing_under_way_.end());
    passing_under_way_.clear();
    for (auto& o : orders_) o.is_sent = false;
    // When the node stops, there is no room for what is left, and nobody was told that it would survive.
    const bool gives_up = writer_.is_finishing() && message.batch.erasures.empty();
    writer_.try_later();
    seen_under_way_.clear();
    if (is_removed_) {
      outgoing_.writes.records.clear();
      return outgoing_.writes.seen.clear();
    }
    waiting_.on_not_committed(std::move(message.batch), fx_);
    settle_tickets();
    if (gives_up && !waiting_.has_unsent_erasures()) return self_->quit();
    run();
  }

  void send_batch(journal_batch batch) {
    fault_site("mailbox.batch_taken", port_.described);
    if (records_ && !is_removed_) {
      if (!batch.appends.empty()) seen_under_way_ = outgoing_.writes.records;
      records_->add_to(outgoing_, settled_by_batch());
    }
    watches_under_way_.clear();
    for (auto& one : outgoing_.parcels) {
      if (!passing_.empty() && one.to->is_proxy())
        watches_under_way_.push_back(watch_delivery(one.messages, port_));
    }
    passing_under_way_ = std::exchange(passing_, {});
    writer_.write(std::move(batch), std::exchange(outgoing_, {}));
  }

  // Keys that are new belong to the batch that has their messages.
  void note_seen() {
    if (const auto count = seen_->take_evicted_count())
      node_.counters.ids_evicted->inc(static_cast<std::int64_t>(count));
    auto changes = seen_->changes();
    if (!is_on_disk_ || changes.empty()) return;
    const auto clock_ahead = node_.clock.cluster_ahead();
    for (const auto& c : changes) {
      if (records_) {
        outgoing_.writes.records.push_back(seen_as_record({port_.id, c}, clock_ahead));
      } else {
        outgoing_.writes.seen.push_back({port_.id, c});
      }
    }
    waiting_.demand_batch();
  }

  // After every handler.
  void run() {
    if (is_gone_ || !is_open()) return;
    if (is_removed_) return send_rest();
    settle_delivered();
    if (!incoming_.empty()) take_in();
    const auto now = node_.now();
    if (!clearing_.empty()) clear_some();
    if (writer_.is_free()) {
      if (records_) {
        // Duplicates and rejections are answered only after a batch has recorded them.
        answer_publishers();
        if (records_->wants_batch()) waiting_.demand_batch();
      }
      retry_blocked(now);
      take_due(now);
      if (seen_) note_seen();
      fault_site("mailbox.dispatched", port_.described);
      // A batch with remembered keys has all of their messages.
      constexpr batch_limits all{std::numeric_limits<std::size_t>::max(),
                                 std::numeric_limits<std::size_t>::max()};
      auto batch = waiting_.take_batch(seen_ && is_on_disk_ ? all : batch_limits{});
      if (!waiting_.has_unsent_erasures()) {
        for (auto& o : orders_) o.is_sent = true;
      }
      if (!batch.empty()) {
        send_batch(std::move(batch));
      } else {
        answer_orders();
        if (writer_.is_finishing() && clearing_.empty()) self_->quit();
      }
    }
    answer_publishers();
    if (!incoming_.empty() || !delivering_.empty()) poll_again();
    arm(now);
  }

  void poll_again() {
    if (!std::exchange(is_polling_, true))
      self_->delayed_send(self_, exchange_poll_interval, tick{poll_tick});
  }

  // Messages that fall due while a batch is written go on when it is done.
  void arm(std::int64_t now) {
    if (!clearing_.empty() && !std::exchange(is_going_on_, true)) self_->send(self_, tick{go_on_tick});
    auto due = waiting_.next_due();
    if (!blockers_.empty() && !is_retiring()) due = std::min(due.value_or(retry_at_), retry_at_);
    if (!due || !writer_.is_free()) return;
    const auto next = std::min(std::max({*due, now, next_look_}), now + look_delay);
    if (armed_for_ != 0 && armed_for_ <= next) return;
    armed_for_ = next;
    self_->delayed_send(self_, std::chrono::milliseconds{next - now}, tick{first_due_tick + ++timer_});
  }

  void publish_counts() {
    port_.ready.store(waiting_.count(), std::memory_order_relaxed);
    port_.dead_waiting.store(waiting_.blocked_count(), std::memory_order_relaxed);
    port_.resident.store(waiting_.footprint(), std::memory_order_relaxed);
  }

  struct pending_order {
    std::shared_ptr<exchange_order> order;
    std::uint64_t count = 0, left = 0;
    bool is_sent = false;  // its erasures are in the batch under way
  };

  worker_actor::pointer self_ = nullptr;  // the actor of now

  // fixed after start
  queue_port& port_;
  const queue_origin& origin_;
  node_context& node_;
  const bool is_scheduler_;
  bool is_on_disk_ = false;  // what is remembered

  delayed_messages waiting_;
  std::map<mailbox_id, blocker> blockers_;  // has an entry for each queue that blocks messages of `waiting_`
  std::int64_t retry_at_ = 0, retry_delay_ = 1;  // for blocked messages, in milliseconds
  batch_writer writer_;
  std::optional<seen_messages> seen_;        // none: it remembers nothing
  std::unique_ptr<leader_records> records_;  // null unless the exchange is replicated
  std::vector<mailbox_record> seen_under_way_;
  std::deque<arrival> incoming_;  // Publishes wait here while an outbox is busy.
  queue_peers peers_;
  effects fx_;
  std::unordered_map<std::uint64_t, publish> tickets_;
  std::uint64_t last_ticket_ = 0;
  std::unordered_multimap<deduplication_key, publish> duplicates_;  // of what is not stored yet

  outgoing outgoing_;                                 // goes with the next batch
  std::vector<publish> passing_, passing_under_way_;  // whose messages those are
  std::vector<std::weak_ptr<void>> watches_under_way_;
  std::deque<delivering> delivering_;
  std::vector<pending_order> orders_;  // to be answered
  std::deque<pending_order> clearing_;
  std::uint64_t timer_ = 0;     // the last that was set
  std::int64_t armed_for_ = 0;  // milliseconds since 1970; 0: it is not
  bool is_going_on_ = false;    // a tick goes on with what an operator cancels
  bool is_polling_ = false;     // A `poll_tick` will come.
  bool has_taken_over_ = false, is_removed_ = false, is_gone_ = false;
  const std::int64_t started_at_ = node_.now();
  std::int64_t waits_for_kinds_until_ = started_at_ + kinds_wait_max, next_look_ = 0;
};

error not_there() { return {errc::unreachable, "there is no such exchange"}; }

// Later messages come as `arrived`.
std::vector<delayed_id> read_due_times(const queue_port& port, const recovered_mailbox& recovered) {
  std::vector<delayed_id> out;
  auto& node = port.origin->node;
  for (auto next = recovered.first; recovered.count != 0 && next <= recovered.last;) {
    const auto messages = node.store.replicas().load(
        port.id, {{next, recovered.last}, load_request::count_most, load_request::size_most, true});
    if (!messages)
      node.on_store_failure("cannot read from the store: " + port.described + ": " + messages.error().text);
    if (!messages || messages->empty() || port.origin->journal.is_over()) break;
    for (const auto& one : *messages) out.push_back({one.expires_at, one.at});
    next = {messages->back().at.value + 1};
  }
  return out;
}

std::unique_ptr<mailbox_logic> make_exchange_logic(queue_port& port, const recovered_mailbox& recovered,
                                                   recovered_exchange kept) {
  const auto clock_ahead = port.origin->node.clock.cluster_ahead();
  for (const auto& [key, value] : recovered.records) {
    if (const auto seen = seen_in_record({port.id, key, value}, clock_ahead)) kept.seen.push_back(seen->what);
  }
  std::sort(kept.seen.begin(), kept.seen.end(),
            [](const auto& a, const auto& b) { return a.order < b.order; });
  return std::make_unique<exchange_logic>(port, *port.exchange, recovered, kept);
}

}  // namespace

std::unique_ptr<mailbox_logic> make_led_exchange_logic(queue_port& port, const recovered_mailbox& recovered) {
  return make_exchange_logic(port, recovered, {read_due_times(port, recovered), {}});
}

std::unique_ptr<mailbox_logic> rebuild_exchange_logic(queue_port& port, const stored_content& found) {
  if (port.is_replicated()) return make_exchange_logic(port, found.mailbox, {found.delayed, {}});
  auto& node = port.origin->node;
  auto seen = node.store.read_seen(port.id);
  if (!seen)
    node.on_store_failure("cannot read from the store: " + port.described + ": " + seen.error().text);
  return make_exchange_logic(port, found.mailbox, {found.delayed, std::move(*seen)});
}

exchange_order::~exchange_order() {
  if (on_list) on_list(not_there());
  if (on_cancelled) on_cancelled(not_there());
}

void exchange_order::answer(result<std::vector<waiting_message>> found) {
  if (const auto tell = std::exchange(on_list, nullptr)) tell(std::move(found));
}

void exchange_order::answer(result<std::uint64_t> cancelled) {
  if (const auto tell = std::exchange(on_cancelled, nullptr)) tell(cancelled);
}

bool deduplicates(const exchange_definition& exchange) { return rules_of(exchange).has_value(); }

std::shared_ptr<queue_port> add_exchange_actor(node_context& node, const std::shared_ptr<vhost_port>& vhost,
                                               const exchange_definition& exchange,
                                               const recovered_mailbox& recovered,
                                               const recovered_exchange& kept) {
  auto port = std::make_shared<queue_port>();
  port->origin =
      std::make_unique<const queue_origin>(queue_origin{node, *node.journal, vhost, exchange.name});
  port->described = "exchange '" + exchange.name + "' in vhost '" + vhost->name() + "'";
  port->id = exchange.id;
  port->durable = exchange.durable;
  port->delays = exchange.type == exchange_type::delayed;
  port->last_sequence = std::max(recovered.last, recovered.used).value;
  port->exchange = std::make_shared<const exchange_definition>(exchange);
  if (node.groups != nullptr && exchange.group != group_id{}) {
    port->group = exchange.group;
    make_proxy(*port);
    node.groups->on_defined(port);
    return port;
  }
  if (node.is_home(exchange.id)) {
    port->state = rebuildable(*port, std::make_unique<exchange_logic>(*port, exchange, recovered, kept));
  } else {
    make_proxy(*port);
    port->state = rebuildable(*port, node.others->make_outbox(*port, recovered));
  }
  child_definition child;
  child.spec = exchange_actor_rules;
  child.spec.name = path_part(exchange.name);
  child.kind = port->is_proxy() ? "outbox" : "exchange";
  const std::weak_ptr<queue_port> weak = port;
  child.start = [&node, weak]() -> caf::actor {
    const auto alive = weak.lock();
    return alive ? start_worker(node.system, alive) : caf::actor{};
  };
  child.stop = [weak](const caf::actor& running) {
    if (const auto alive = weak.lock()) alive->post(finish_queue{running.address()});
  };
  child.figures = [weak]() -> actor_figures {
    const auto alive = weak.lock();
    return alive ? figures_of(*alive) : actor_figures{};
  };
  vhost->exchanges->add(std::move(child));
  return port;
}

}  // namespace posthorn

#include "actors/queues/stateful_exchange.hpp"

#include "actors/durable/actor_registry.hpp"
#include "actors/journal/batch_writer.hpp"
#include "actors/journal/outgoing.hpp"
#include "actors/queues/queue_peers.hpp"
#include "actors/queues/removed_queue.hpp"
#include "actors/queues/vhost.hpp"
#include "actors/runtime/supervisor.hpp"
#include "mailbox/deduplication.hpp"
#include "mailbox/properties.hpp"

#include <algorithm>
#include <deque>
#include <limits>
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
constexpr std::uint64_t go_on_tick = 2, first_due_tick = 3;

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

class exchange_logic final : public mailbox_logic {
public:
  exchange_logic(queue_port& port, const exchange_definition& exchange, const recovered_mailbox& recovered,
                 const recovered_exchange& kept)
      : port_{port}, origin_{*port.origin}, node_{origin_.node}, waiting_{port.durable}, writer_{port} {
    // In order, each is entered at the end.
    auto sorted = kept.waiting;
    std::sort(sorted.begin(), sorted.end());
    for (const auto& id : sorted) waiting_.restore(id.at, id.due);
    waiting_.skip_to({std::max(recovered.last, recovered.used).value + 1});
    if (const auto rules = rules_of(exchange)) {
      seen_.emplace(*rules);
      is_on_disk_ = rules->on_disk && port.durable;
      for (const auto& s : kept.seen) seen_->restore(s);
      if (!is_on_disk_) (void)seen_->changes();
    }
    publish_counts();
  }

  void begin(worker_actor::pointer self, bool after_failure) override {
    self_ = self;
    if (is_gone_) return self_->quit();
    if (after_failure) {
      // The actor's memory may be half changed, and the store is whole: the process starts again from there.
      node_.on_fatal("a bug ended the actor of " + port_.described);
    }
    writer_.begin(self_);
    is_going_on_ = false;  // the predecessor's timers ended with it
    armed_for_ = 0;
    peers_.watch_all(self_);
    run();
  }

  void on(queue_message& message) override {
    std::visit([this](auto& m) { handle(m); }, message);
  }
  void discard(queue_message& message) override { std::visit(removed_queue{port_.described}, message); }
  void on_idle() override {}
  void on_tick(const tick& t) override {
    if (t.number == batch_writer::retry_tick) {
      writer_.on_tick();
    } else if (t.number == go_on_tick) {
      is_going_on_ = false;
    } else if (t.number != first_due_tick + timer_) {
      return;  // it was set anew since
    } else {
      armed_for_ = 0;
    }
    run();
  }
  void on_down(const caf::down_msg& down) override { (void)peers_.remove(down); }

private:
  // A publish that goes on, or waits under a ticket.
  struct publish {
    publisher_id from{};
    std::uint64_t number = 0;
    std::optional<deduplication_key> key;
  };

  // Nobody asks these of an exchange.
  template <class Message>
  void handle(Message& message) {
    removed_queue{port_.described}(message);
  }

  // --- messages come ---

  void handle(publish_batch& message) {
    if (is_removed_) return removed_queue{port_.described}(message);
    peers_.at(self_, message.by, message.from);
    node_.reached("publish.received");
    take_in(message.messages);
    node_.reached("publish.accepted");
    run();
  }

  void handle(arrived& message) {
    port_.take_reserved(message.stored);
    if (is_removed_) return;
    waiting_.arrive(message.stored);
    node_.reached("arrived");
    let_wait(message.unstored);
    run();
  }

  void take_in(std::vector<arrival>& messages) {
    const auto now = node_.now();
    std::vector<arrival> to_wait;
    for (auto& m : messages) {
      publish p{m.from, m.number, std::nullopt};
      if (seen_ && !is_new(*m.message, p, now)) continue;
      if (!port_.delays || delay_of(m.message->properties()) == 0) {
        pass(m.message, p, now);
        continue;
      }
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
    p.key = deduplication_key_of(message.properties());
    if (!p.key) return true;
    switch (seen_->see(*p.key, now, deduplication_ttl_of(message.properties()))) {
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
  };

  // The queues that it goes to from here; each of them with the port that takes it.
  destinations targets_of(const envelope_ptr& message) {
    destinations out;
    const auto vhost = origin_.vhost.lock();
    if (!vhost) return out;
    const auto where = vhost->snapshot();
    const auto* exchange = where->find_exchange(origin_.name);
    if (exchange == nullptr || exchange->definition.id != port_.id) return out;
    std::vector<queue_ptr> queues;
    std::vector<std::string_view> histories;
    where->route(*exchange, message->routing_key(), message->properties(), queues,
                 {.chance = node_.next_chance(),
                  .histories = &histories,
                  .by_key_alone = message->by_key_alone(),
                  .is_first = true});
    outgoing_.note_passage(vhost, histories, message);
    for (const auto& queue : queues) {
      if (queue->port == nullptr) continue;
      if (auto port = node_.actors->port_for(*queue)) {
        out.ports.push_back(std::move(port));
      } else {
        out.without_kind = queue->name;
      }
    }
    return out;
  }

  void send_on(envelope_ptr message, const std::vector<std::shared_ptr<queue_port>>& targets,
               std::int64_t now) {
    node_.mark_fan_out(message, targets.size());
    // One that closes meanwhile goes with what it has.
    for (const auto& to : targets) (void)outgoing_.add(*node_.journal, *to, message, now);
    if (targets.empty()) node_.counters.unroutable->inc();
    waiting_.demand_batch();
  }

  // At once: with the next batch.
  void pass(const envelope_ptr& message, const publish& p, std::int64_t now) {
    const auto [targets, without_kind] = targets_of(message);
    const bool is_refused =
        !without_kind.empty() ||
        std::any_of(targets.begin(), targets.end(), [](const auto& to) { return to->is_full(); });
    if (is_refused) return settle(p, true);
    // A message that went nowhere is not remembered.
    if (targets.empty() && p.key) seen_->on_refused(*p.key);
    send_on(message, targets, now);
    passing_.push_back(p);
  }

  [[nodiscard]] bool lacks_kinds() const {
    const auto vhost = origin_.vhost.lock();
    bool lacks = false;
    if (!vhost) return lacks;
    vhost->snapshot()->for_each_queue([&](const queue_ptr& queue) {
      lacks = lacks || (queue->of_actor && !node_.actors->knows(queue->name));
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
    if (waits_for_kinds(now)) return;
    std::size_t count = 0, size = 0;
    while (count < due_count_max && size < due_size_max) {
      auto taken = waiting_.take_due(now, 1, fx_);
      if (taken.empty()) return;
      auto& due = taken.front();
      if (!due.message) due.message = load(due.id.at);
      ++count;
      size += due.message->bytes().size();
      auto next = released(*due.message);
      if (!next) {
        node_.log(node_context::severity::warning,
                  "a message of " + port_.described + " was dropped: " + next.error().text);
        continue;
      }
      (*next)->set_trace_mark(due.message->trace_mark());
      const auto [targets, without_kind] = targets_of(*next);
      if (!without_kind.empty() && !std::exchange(has_told_of_kind_, true)) {
        node_.log(
            node_context::severity::warning,
            "messages of " + port_.described + " for actor '" + without_kind +
                "' are dropped, because this program lacks its kind: add the kind, or unbind the actor");
      }
      send_on(*next, targets, now);
    }
  }

  envelope_ptr load(sequence at) {
    auto messages = writer_.load({{at, at}, 1, 0});
    if (messages.empty() || messages.front().at != at) {
      node_.on_fatal("message " + std::to_string(at.value) + " of " + port_.described +
                     " is not in the store any more");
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
                     std::string{message_id_of(message->properties()).value_or("")}, message->body().size()});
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
    waiting_.settle_all(fx_);
    settle_tickets();
    waiting_ = delayed_messages{port_.durable};
    orders_.clear();
    clearing_.clear();
    outgoing_.writes.seen.clear();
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
    peers_.send(self_, fx_);
  }

  void end() {
    is_gone_ = true;
    for (const auto& p : std::exchange(passing_, {})) settle(p);
    for (const auto& [key, p] : std::exchange(duplicates_, {})) fx_.settle(p.from, p.number);
    peers_.send(self_, fx_);
    peers_.clear();
    port_.close();
    self_->quit();
  }

  void handle(finish_queue& message) {
    if (writer_.finish(message)) run();
  }

  // --- the journal ---

  void handle(journal_written&) {
    if (!writer_.on_written()) return;
    if (!is_removed_) waiting_.on_committed(fx_);
    for (const auto& p : std::exchange(passing_under_way_, {})) settle(p);
    if (is_removed_) return send_rest();
    settle_tickets();
    answer_orders();
    if (seen_) seen_->expire(node_.now(), looked_at_max);
    run();
  }

  void handle(journal_unwritten& message) {
    if (!writer_.on_unwritten(message, outgoing_)) return;
    if (message.with_written) {
      for (const auto& p : std::exchange(passing_under_way_, {})) settle(p);
    }
    passing_.insert(passing_.begin(), passing_under_way_.begin(), passing_under_way_.end());
    passing_under_way_.clear();
    for (auto& o : orders_) o.is_sent = false;
    // When the node stops, there is no room for what is left, and nobody was told that it would survive.
    const bool gives_up = writer_.is_finishing() && message.batch.erasures.empty();
    writer_.try_later();
    if (is_removed_) return outgoing_.writes.seen.clear();
    waiting_.on_not_committed(std::move(message.batch), fx_);
    settle_tickets();
    if (gives_up && !waiting_.has_unsent_erasures()) return self_->quit();
    run();
  }

  // An exchange is replicated by no journal yet, and what it remembers cannot be read back while the node runs.
  void handle(take_over&) {}
  void handle(journal_lead_lost&) { node_.on_fatal("another node leads " + port_.described); }

  void send_batch(journal_batch batch) {
    passing_under_way_ = std::exchange(passing_, {});
    writer_.write(std::move(batch), std::exchange(outgoing_, {}));
  }

  // Keys that are new belong to the batch that has their messages.
  void note_seen() {
    auto changes = seen_->changes();
    if (!is_on_disk_ || changes.empty()) return;
    for (const auto& c : changes) outgoing_.writes.seen.push_back({port_.id, c});
    waiting_.demand_batch();
  }

  // After every handler.
  void run() {
    if (is_removed_) return send_rest();
    const auto now = node_.now();
    if (!clearing_.empty()) clear_some();
    if (writer_.is_free()) {
      take_due(now);
      if (seen_) note_seen();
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
    settle_tickets();
    publish_counts();  // A client that is answered may ask the management API next.
    peers_.send(self_, fx_);
    fx_.clear();
    arm(now);
  }

  // Messages that fall due while a batch is written go on when it is done.
  void arm(std::int64_t now) {
    if (!clearing_.empty() && !std::exchange(is_going_on_, true)) self_->send(self_, tick{go_on_tick});
    const auto due = waiting_.next_due();
    if (!due || !writer_.is_free()) return;
    const auto next = std::min(std::max({*due, now, next_look_}), now + look_delay);
    if (armed_for_ != 0 && armed_for_ <= next) return;
    armed_for_ = next;
    self_->delayed_send(self_, std::chrono::milliseconds{next - now}, tick{first_due_tick + ++timer_});
  }

  void publish_counts() {
    port_.ready.store(waiting_.count(), std::memory_order_relaxed);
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
  bool is_on_disk_ = false;  // what is remembered

  delayed_messages waiting_;
  batch_writer writer_;
  std::optional<seen_messages> seen_;  // none: it remembers nothing
  queue_peers peers_;
  effects fx_;
  std::unordered_map<std::uint64_t, publish> tickets_;
  std::uint64_t last_ticket_ = 0;
  std::unordered_multimap<deduplication_key, publish> duplicates_;  // of what is not stored yet

  outgoing outgoing_;                                 // goes with the next batch
  std::vector<publish> passing_, passing_under_way_;  // whose messages those are
  std::vector<pending_order> orders_;                 // to be answered
  std::deque<pending_order> clearing_;
  std::uint64_t timer_ = 0;     // the last that was set
  std::int64_t armed_for_ = 0;  // milliseconds since 1970; 0: it is not
  bool is_going_on_ = false;    // a tick goes on with what an operator cancels
  bool is_removed_ = false, is_gone_ = false;
  std::int64_t waits_for_kinds_until_ = node_.now() + kinds_wait_max, next_look_ = 0;
  bool has_told_of_kind_ = false;
};

error not_there() { return {errc::unreachable, "there is no such exchange (any more)"}; }

}  // namespace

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
  if (node.is_home(exchange.id)) {
    port->state = std::make_unique<exchange_logic>(*port, exchange, recovered, kept);
  } else {
    make_proxy(*port);
    port->state = node.others->make_outbox(*port, recovered);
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

#include "broker/kafka/coordinator.hpp"

#include "actors/simulation.hpp"
#include "base/fault_injection.hpp"
#include "base/key_ring.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/metadata_log.hpp"
#include "broker/kafka/coordinator_call.hpp"
#include "broker/kafka/held_replies.hpp"
#include "broker/kafka/transaction_calls.hpp"
#include "broker/kafka/transaction_monitor.hpp"
#include "broker/queues/removed_queue.hpp"
#include "broker/queues/replication/succession.hpp"
#include "broker/queues/salvaged_state.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/queues/writing/batch_writer.hpp"
#include "broker/telemetry/node_events.hpp"
#include "mailbox/kafka/coordinator_state.hpp"
#include "mailbox/kafka/topic_encryption.hpp"
#include "mailbox/routing/topics.hpp"
#include "persist/segments/segment_reader.hpp"

#include <caf/telemetry/metric_registry.hpp>

#include <algorithm>
#include <random>
#include <stdexcept>

namespace posthorn::kafka {

namespace {

// A participant's reply, on its way back to the coordinator's actor.
struct returned_step final : mailbox_call {
  returned_step(std::uint64_t of, step_reply given) noexcept : ticket{of}, reply{given} {}

  std::uint64_t ticket;
  step_reply reply;
};

void send_coordinator_step(const std::weak_ptr<queue_port>& coordinator, const outgoing_step& step) {
  const auto from = coordinator.lock();
  if (!from) return;
  send_step(*from, step.to, step.request, [coordinator, ticket = step.ticket](step_reply given) {
    if (const auto port = coordinator.lock())
      port->post(call_mailbox{std::make_shared<returned_step>(ticket, given)});
  });
}

std::uint64_t coordinator_seed(const node_context& node) {
  if (node.simulated != nullptr) return node.simulated->next_id() + (std::uint64_t{node.number.value} << 48U);
  std::random_device entropy;
  return std::uint64_t{entropy()} << 32U | entropy();
}

class coordinator_logic final : public salvageable_logic {
public:
  coordinator_logic(queue_port& port, const recovered_mailbox& recovered)
      : port_{port},
        node_{port.origin->node},
        rebalances_{node_.system.metrics().counter_singleton("posthorn", "kafka-rebalances",
                                                             "Rebalances of consumer groups.", "1", true)},
        dropped_groups_{node_.system.metrics().counter_singleton(
            "posthorn", "kafka-groups-dropped", "Unused consumer groups that a full coordinator has dropped.",
            "1", true)},
        used_{std::max(recovered.used, recovered.last)},
        writer_{port} {}

  void begin(worker_actor::pointer self, bool) override {
    self_ = self;
    if (has_ended_) return self_->quit();
    writer_.begin(self_);
    timers_.clear();
    load();
    run();
  }
  void on(queue_message& message) override {
    std::visit([this](auto& one) { handle(one); }, message);
  }
  void discard(queue_message&) override {}
  // All requests that have waited in the inbox share one write.
  void on_idle() override { run(); }
  void on_tick(const tick& t) override {
    if (has_ended_) return;
    if (t.number == batch_writer::retry_tick) {
      writer_.on_tick();
    } else {
      timers_.erase(static_cast<std::int64_t>(t.number - first_deadline_tick));
      load();
      step_groups([this](const auto& at, auto& out) { state_->groups.on_time(at, out); });
      step_transactions([this](const auto& at, auto& out) { state_->transactions.on_time(at, out); });
    }
    run();
  }
  void on_down(const caf::down_msg&) override {}

  void salvage(salvaged_state& into) override {
    into.is_removed = has_ended_;
    into.take_over_from(writer_);
    if (monitor_) monitor_->withdraw();
    drop_calls();
  }

private:
  using held_answers = std::shared_ptr<held_replies>;

  // Beyond this, requests are rejected until the disk or the lease has let answers go.
  static constexpr std::size_t held_size_max = std::size_t{32} << 20U;
  // The number of a timer's tick is this plus its deadline.
  static constexpr std::uint64_t first_deadline_tick = batch_writer::retry_tick + 1;
  static constexpr std::int64_t load_retry_delay = 200;

  // The groups wait for current metadata: a topic that this node does not know yet would count as deleted.
  void load() {
    if (state_ || lease_of(node_.schema) != lease_state::held) return;
    const auto vhost = port_.origin->vhost.lock();
    if (!vhost) return;
    const auto index = own_index(*vhost->snapshot());
    if (!index) return;
    vhost_name_ = vhost->name();
    const auto records = read_mailbox_records(node_.store, port_.id);
    if (port_.origin->journal.is_over()) throw lead_is_over{};
    if (!records) throw std::runtime_error{records.error().text};
    coordinator_state read{
        coordinator_seed(node_),
        {coordinator_seed(node_), *index, node_.transaction_times.kafka_timeout_max.count()}};
    const auto restored =
        read.restore(*records, used_, replaces_mailbox(node_.schema, port_.id), environment());
    if (!restored) throw std::runtime_error{restored.error().text};
    state_ = std::move(read);
    monitor_.emplace(port_, *vhost);
  }

  [[nodiscard]] std::optional<std::int32_t> own_index(const topology& where) const {
    for (std::int32_t index = 0; index < coordinator_count; ++index) {
      if (const auto found = find_coordinator(where, index); found && found->name == port_.origin->name)
        return index;
    }
    return std::nullopt;
  }

  [[nodiscard]] group_environment environment(group_topic_lookup find_topic = {}) const {
    const auto& clock = node_.clock;
    return {clock.now(), clock.cluster_time(), std::move(find_topic), clock.shared_ahead(),
            [&clock] { return clock.shared_stops(); }};
  }

  // --- requests ---

  void handle(call_mailbox& message) {
    const auto any = std::exchange(message.call, nullptr);
    if (const auto* const back = dynamic_cast<const returned_step*>(any.get()))
      return on_step_reply(back->ticket, back->reply);
    if (writer_.is_finishing()) return;
    load();
    if (const auto asked = std::dynamic_pointer_cast<coordinator_call>(any)) return serve(asked);
    if (const auto asked = std::dynamic_pointer_cast<transaction_call>(any)) return serve(asked);
    if (const auto asked = std::dynamic_pointer_cast<step_call>(any)) serve(asked);
  }

  [[nodiscard]] error_code admit(bool needs_disk = true) const noexcept {
    if (!state_) return error_code::coordinator_loading;
    const bool is_overloaded = *held_size_ > held_size_max || (has_failed_write_ && needs_disk);
    return is_overloaded ? error_code::coordinator_not_available : error_code::none;
  }

  void serve(const std::shared_ptr<coordinator_call>& asked) {
    if (const auto no = admit(!is_heartbeat(*asked)); no != error_code::none) return asked->answer({no});
    fault_site("mailbox.received", port_.described);
    const auto* const commit = std::get_if<group_commit>(&asked->request);
    const bool is_transactional = commit != nullptr && commit->transaction;
    step_groups([&](const auto& at, auto& out) {
      open_[++last_ticket_] = asked;
      state_->groups.on(last_ticket_, asked->group, std::move(asked->request), at, out);
    });
    if (is_transactional) when_durable().fault_points.emplace_back("transaction.offsets");
    fault_site("mailbox.accepted", port_.described);
  }

  void serve(const std::shared_ptr<transaction_call>& asked) {
    if (const auto no = admit(); no != error_code::none) return asked->answer({no});
    step_transactions([&](const auto& at, auto& out) {
      open_transaction_calls_[++last_ticket_] = asked;
      state_->transactions.on(last_ticket_, asked->id, std::exchange(asked->request, {}), at, out);
    });
  }

  void serve(const std::shared_ptr<step_call>& asked) {
    if (admit() != error_code::none) return;
    step_groups([&](const auto& at, auto& out) {
      const auto& request = asked->request;
      const step_reply given = request.step == transaction_step::inquire
                                   ? state_->transactions.on_inquiry(request, at)
                                   : state_->groups.on(request, at, out);
      when_durable().add([asked, given] { asked->answer(given); });
    });
  }

  [[nodiscard]] static bool is_heartbeat(const coordinator_call& asked) noexcept {
    return std::holds_alternative<group_heartbeat>(asked.request);
  }

  template <class Work>
  void step_groups(const Work& work) {
    const auto vhost = port_.origin->vhost.lock();
    if (!vhost || !state_) return;
    const auto where = vhost->snapshot();
    const auto lookup = [&where](std::string_view name) -> const topic_definition* {
      const auto* found = find_topic(*where, name);
      return found != nullptr ? found->topic.get() : nullptr;
    };
    group_effects out;
    work(environment(lookup), out);
    rebalances_->inc(out.rebalance_count);
    if (!out.dropped_groups.empty()) report_dropped(out.dropped_groups);
    for (auto& one : out.replies) {
      auto asked = open_.extract(one.ticket);
      expects(!asked.empty(), "a request to a consumer group gets one reply");
      auto& held = is_heartbeat(*asked.mapped()) ? present(ready_) : when_durable();
      held.add(std::move(asked.mapped()), std::move(one.answer));
    }
    for (const auto& one : out.inquiries) inquire(one);
  }

  void report_dropped(const std::vector<std::string>& groups) {
    dropped_groups_->inc(static_cast<std::int64_t>(groups.size()));
    const auto why = "a coordinator of Kafka groups in vhost " + in_quotes(vhost_name_) +
                     " is full, so it dropped " + std::to_string(groups.size()) +
                     " of the groups that were unused for seven days, with their offsets. "
                     "The oldest was " +
                     in_quotes(groups.front());
    node_.log(log_severity::warning, why);
    keep_event(node_, "groups_dropped", "node", why);
  }

  // --- transactions ---

  template <class Work>
  void step_transactions(const Work& work) {
    if (!state_) return;
    transaction_effects out;
    work(environment(), out);
    for (auto& one : out.replies) {
      auto asked = open_transaction_calls_.extract(one.ticket);
      expects(!asked.empty(), "a request about a transaction gets one reply");
      when_durable().add(std::move(asked.mapped()), std::move(one.answer));
    }
    monitor_->report(out, state_->transactions);
    for (const auto event : out.events) reach_fault_point(event);
  }

  void on_step_reply(std::uint64_t ticket, const step_reply& given) {
    step_transactions(
        [&](const auto& at, auto& out) { state_->transactions.on_reply(ticket, given, at, out); });
  }

  void reach_fault_point(transaction_event event) {
    switch (event) {
      case transaction_event::added: return when_durable().fault_points.push_back("transaction.added");
      case transaction_event::checked: return node_.reached("transaction.checked");
      case transaction_event::committed:
      case transaction_event::aborted: return when_durable().fault_points.push_back("transaction.decided");
      case transaction_event::notified: return node_.reached("transaction.notified");
      case transaction_event::finished: return node_.reached("transaction.finished");
    }
  }

  void send_due_steps() {
    if (!state_) return;
    for (auto& one : state_->transactions.take_steps(node_.now())) {
      const bool is_early =
          one.request.step == transaction_step::commit && node_.faults.in_cluster == "marker_before_decision";
      auto& held = is_early ? present(ready_) : when_durable();
      held.step_tickets.push_back(one.ticket);
      held.add([own = port_.weak_from_this(), step = std::move(one)] { send_coordinator_step(own, step); });
    }
  }

  // An inquiry claims nothing, so it needs neither the disk nor the lease.
  void inquire(const step_request& inquiry) {
    send_step(port_, {std::string{groups_topic}, {}, inquiry.coordinator}, inquiry,
              [own = port_.weak_from_this(), inquiry](step_reply given) {
                const auto next = step_after_inquiry(inquiry, given);
                if (const auto port = own.lock(); port && next)
                  port->post(call_mailbox{std::make_shared<step_call>(*next, nullptr)});
              });
  }

  // --- replies ---

  held_replies& present(held_answers& held) {
    if (!held) held = std::make_shared<held_replies>(held_size_);
    return *held;
  }

  // Returns the replies that leave when all changes up to now are durable.
  held_replies& when_durable() {
    return present(has_unsent() ? after_next_write_ : writer_.is_writing() ? after_this_write_ : ready_);
  }

  // The calls fail, and the steps are repeated later.
  void drop(held_answers& held) {
    const auto dropped = std::exchange(held, nullptr);
    if (!dropped) return;
    for (const auto ticket : dropped->step_tickets) on_step_reply(ticket, {step_result::wait});
  }

  void release(held_answers& held) {
    if (!held) return;
    for (const auto point : held->fault_points) node_.reached(point);
    port_.origin->journal.when_leading([all = std::exchange(held, nullptr)] { all->send(); });
  }

  // A program's router can name any queue as its member. Its messages are dropped here.
  void handle(arrived& message) {
    journal_batch batch;
    for (const auto& one : message.stored) batch.erasures.push_back({one.at, one.at});
    if (!batch.erasures.empty()) port_.origin->journal.write({nullptr, port_.id, std::move(batch), nullptr});
    port_.take_reserved(message.stored);
  }

  // To all others, a coordinator is a queue that does not exist.
  template <class Message>
  void handle(Message& message) {
    removed_queue{port_.described, /*rejects=*/true}(message);
  }

  // --- the journal ---

  [[nodiscard]] bool has_unsent() const noexcept {
    return !unwritten_.empty() || (state_ && state_->has_changes());
  }

  void write() {
    if (!writer_.is_free()) return;
    if (!has_unsent()) return release(after_next_write_);
    auto with = std::exchange(unwritten_, {});
    std::optional<encryptor> cipher;
    if (auto current = node_.store.keys().current(vhost_name_)) cipher.emplace(std::move(current));
    for (auto& [key, value] : state_->take_changes()) {
      if (cipher) value = encrypt_group_record(value, *cipher);
      with.writes.records.push_back({port_.id, key, std::move(value)});
    }
    after_this_write_ = std::exchange(after_next_write_, nullptr);
    writer_.write({}, std::move(with));
  }

  void handle(journal_written&) {
    if (!writer_.on_written()) return;
    has_failed_write_ = false;
    fault_site("mailbox.written", port_.described);
    release(after_this_write_);
  }

  // The changes stay, and are written later. Their clients try again instead of waiting for free space.
  void handle(journal_unwritten& message) {
    if (!writer_.on_unwritten(message, unwritten_)) return;
    has_failed_write_ = !unwritten_.empty();
    drop(after_this_write_);
    drop(after_next_write_);
    if (writer_.is_finishing()) return stop();
    writer_.try_later();
  }

  void run() {
    if (has_ended_ || port_.status.ending) return;
    send_due_steps();
    write();
    release(ready_);
    if (writer_.is_free() && writer_.is_finishing()) return stop();
    if (writer_.is_free() && port_.retires == queue_port::retirement::due && end_retirement(port_))
      return end();
    port_.resident.store(state_ ? state_->size() : 0, std::memory_order_relaxed);
    arm_timer();
  }

  void arm_timer() {
    const auto now = node_.now();
    const auto due = state_ ? state_->next_deadline() : now + load_retry_delay;
    if (!due || (!timers_.empty() && *timers_.begin() <= *due) || port_.origin->vhost.expired()) return;
    timers_.insert(*due);
    self_->delayed_send(self_, std::chrono::milliseconds{std::max<std::int64_t>(*due - now, 0) + 1},
                        tick{first_deadline_tick + static_cast<std::uint64_t>(*due)});
  }

  // --- ending ---

  void handle(finish_queue& message) {
    if (writer_.finish(message)) run();
  }

  void handle(journal_lead_lost&) {
    end();
    writer_.on_lead_lost();
  }

  void handle(queue_removed_now& message) {
    const auto until_done = std::move(message.self);
    end();
    port_.close_to_others();
    port_.close();
  }

  void stop() {
    if (monitor_) monitor_->withdraw();
    port_.status.ending = true;
    self_->quit();
  }

  // Unlike after `stop`, no successor goes on.
  void end() {
    has_ended_ = true;
    drop_calls();
    state_.reset();
    port_.resident = 0;
    stop();
  }

  void drop_calls() {
    open_.clear();
    open_transaction_calls_.clear();
    ready_ = after_this_write_ = after_next_write_ = nullptr;
  }

  worker_actor::pointer self_ = nullptr;  // The current actor.
  queue_port& port_;
  node_context& node_;
  caf::telemetry::int_counter* const rebalances_;
  caf::telemetry::int_counter* const dropped_groups_;
  const sequence used_;

  // `load` sets these three.
  std::optional<coordinator_state> state_;
  std::optional<transaction_monitor> monitor_;
  std::string vhost_name_;

  batch_writer writer_;
  outgoing unwritten_;  // The journal has returned these records.
  bool has_failed_write_ = false, has_ended_ = false;
  std::set<std::int64_t> timers_;  // The deadlines of the current actor's timers.

  group_ticket last_ticket_ = 0;
  std::map<group_ticket, std::shared_ptr<transaction_call>> open_transaction_calls_;  // One for each id.
  std::map<group_ticket, std::shared_ptr<coordinator_call>> open_;  // At most one for each member.
  held_answers ready_, after_this_write_, after_next_write_;        // Each is null if it has none.
  const std::shared_ptr<std::atomic<std::size_t>> held_size_ = std::make_shared<std::atomic<std::size_t>>(0);
};

}  // namespace

std::unique_ptr<mailbox_logic> make_coordinator_logic(queue_port& port, const recovered_mailbox& recovered) {
  return std::make_unique<coordinator_logic>(port, recovered);
}

}  // namespace posthorn::kafka

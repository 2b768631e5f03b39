#include "broker/kafka/coordinator.hpp"

#include "base/fault_injection.hpp"
#include "base/key_ring.hpp"
#include "broker/interfaces/metadata_log.hpp"
#include "broker/kafka/coordinator_call.hpp"
#include "broker/queues/batch_writer.hpp"
#include "broker/queues/removed_queue.hpp"
#include "broker/queues/salvaged_state.hpp"
#include "broker/queues/succession.hpp"
#include "broker/queues/vhost.hpp"
#include "mailbox/kafka/group_table.hpp"
#include "mailbox/kafka/topic_encryption.hpp"
#include "mailbox/routing/topics.hpp"
#include "persist/segments/segment_reader.hpp"

#include <caf/telemetry/metric_registry.hpp>

#include <algorithm>
#include <random>
#include <stdexcept>

namespace posthorn::kafka {

namespace {

std::size_t described_group_size(const group_description& group) noexcept {
  auto size = sizeof group + group.id.size();
  for (const auto& one : group.members)
    size += sizeof one + one.client_id.size() + one.metadata.size() + one.assignment.size();
  for (const auto& topic : group.offsets) {
    size += sizeof topic + topic.topic.size();
    for (const auto& one : topic.partitions) size += sizeof one + one.metadata.size();
  }
  return size;
}

// Answers that wait for the same write and the same lease. Their memory counts in `total` until they are gone.
class held_group_answers {
public:
  explicit held_group_answers(std::shared_ptr<std::atomic<std::size_t>> total) noexcept
      : total_{std::move(total)} {}
  ~held_group_answers() { *total_ -= size_; }
  held_group_answers(const held_group_answers&) = delete;
  held_group_answers& operator=(const held_group_answers&) = delete;

  void add(std::shared_ptr<coordinator_call> asked, group_answer answer) {
    auto size = sizeof(coordinator_call) + asked->group.size() + sizeof answer +
                described_group_size(answer.group) + answer.assignment.size() +
                answer.member_errors.size() * sizeof(error_code);
    for (const auto& one : answer.groups) size += described_group_size(one);
    size_ += size;
    *total_ += size;
    answers_.emplace_back(std::move(asked), std::move(answer));
  }
  void send() {
    for (auto& [asked, answer] : answers_) asked->answer(std::move(answer));
  }

private:
  const std::shared_ptr<std::atomic<std::size_t>> total_;
  std::size_t size_ = 0;
  std::vector<std::pair<std::shared_ptr<coordinator_call>, group_answer>> answers_;
};

class coordinator_logic final : public salvageable_logic {
public:
  explicit coordinator_logic(queue_port& port)
      : port_{port},
        node_{port.origin->node},
        rebalances_{node_.system.metrics().counter_singleton("posthorn", "kafka-rebalances",
                                                             "Rebalances of consumer groups.", "1", true)},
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
      if (groups_) step([this](const auto& at, auto& out) { groups_->on_time(at, out); });
    }
    run();
  }
  void on_down(const caf::down_msg&) override {}

  void salvage(salvaged_state& into) override {
    into.is_removed = has_ended_;
    into.take_over_from(writer_);
    drop_calls();
  }

private:
  using held_answers = std::shared_ptr<held_group_answers>;

  // Beyond this, requests are rejected until the disk or the lease has let answers go.
  static constexpr std::size_t held_size_max = std::size_t{32} << 20U;
  // The number of a timer's tick is this plus its deadline.
  static constexpr std::uint64_t first_deadline_tick = batch_writer::retry_tick + 1;
  static constexpr std::int64_t load_retry_delay = 200;

  // The groups wait for current metadata: a topic that this node does not know yet would count as deleted.
  void load() {
    if (groups_ || lease_of(node_.schema) != lease_state::held) return;
    const auto vhost = port_.origin->vhost.lock();
    if (!vhost) return;
    vhost_name_ = vhost->name();
    const auto records = read_mailbox_records(node_.store, port_.id);
    if (port_.origin->journal.is_over()) throw lead_is_over{};
    if (!records) throw std::runtime_error{records.error().text};
    std::random_device entropy;
    group_table read{std::uint64_t{entropy()} << 32U | entropy()};
    if (const auto restored = read.restore(*records, {node_.now(), node_.clock.cluster_time()}); !restored)
      throw std::runtime_error{restored.error().text};
    groups_ = std::move(read);
  }

  // --- requests ---

  void handle(call_mailbox& message) {
    const auto asked = std::dynamic_pointer_cast<coordinator_call>(std::exchange(message.call, nullptr));
    if (!asked || writer_.is_finishing()) return;
    load();
    if (!groups_) return asked->answer({error_code::coordinator_loading});
    if (*held_size_ > held_size_max || (has_failed_write_ && !is_heartbeat(*asked)))
      return asked->answer({error_code::coordinator_not_available});
    fault_site("mailbox.received", port_.described);
    step([&](const auto& at, auto& out) {
      open_[++last_ticket_] = asked;
      groups_->on(last_ticket_, asked->group, std::move(asked->request), at, out);
    });
    fault_site("mailbox.accepted", port_.described);
  }

  [[nodiscard]] static bool is_heartbeat(const coordinator_call& asked) noexcept {
    return std::holds_alternative<group_heartbeat>(asked.request);
  }

  template <class Work>
  void step(const Work& work) {
    const auto vhost = port_.origin->vhost.lock();
    if (!vhost) return;
    const auto where = vhost->snapshot();
    const auto lookup = [&where](std::string_view name) -> const topic_definition* {
      const auto* found = find_topic(*where, name);
      return found != nullptr ? found->topic.get() : nullptr;
    };
    group_effects out;
    work(group_environment{node_.now(), node_.clock.cluster_time(), lookup}, out);
    rebalances_->inc(out.rebalance_count);
    for (auto& one : out.replies) hold(one);
  }

  void hold(group_reply& given) {
    auto asked = open_.extract(given.ticket);
    expects(!asked.empty(), "a request to a consumer group gets one reply");
    auto& held = is_heartbeat(*asked.mapped()) ? ready_
                 : has_unsent()                ? after_next_write_
                 : writer_.is_writing()        ? after_this_write_
                                               : ready_;
    if (!held) held = std::make_shared<held_group_answers>(held_size_);
    held->add(std::move(asked.mapped()), std::move(given.answer));
  }

  void release(held_answers& held) {
    if (held) port_.origin->journal.when_leading([all = std::exchange(held, nullptr)] { all->send(); });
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
    return !unwritten_.empty() || (groups_ && groups_->has_changes());
  }

  void write() {
    if (!writer_.is_free()) return;
    if (!has_unsent()) return release(after_next_write_);
    auto with = std::exchange(unwritten_, {});
    std::optional<encryptor> cipher;
    if (auto current = node_.store.keys().current(vhost_name_)) cipher.emplace(std::move(current));
    for (auto& [key, value] : groups_->take_changes()) {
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
    after_this_write_ = after_next_write_ = nullptr;
    if (writer_.is_finishing()) return stop();
    writer_.try_later();
  }

  void run() {
    if (has_ended_ || port_.status.ending) return;
    write();
    release(ready_);
    if (writer_.is_free() && writer_.is_finishing()) return stop();
    if (writer_.is_free() && port_.retires == queue_port::retirement::due && end_retirement(port_))
      return end();
    port_.resident.store(groups_ ? groups_->size() : 0, std::memory_order_relaxed);
    arm_timer();
  }

  void arm_timer() {
    const auto now = node_.now();
    const auto due = groups_ ? groups_->next_deadline() : now + load_retry_delay;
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
    port_.status.ending = true;
    self_->quit();
  }

  // Unlike after `stop`, no successor goes on.
  void end() {
    has_ended_ = true;
    drop_calls();
    groups_.reset();
    port_.resident = 0;
    stop();
  }

  void drop_calls() {
    open_.clear();
    ready_ = after_this_write_ = after_next_write_ = nullptr;
  }

  worker_actor::pointer self_ = nullptr;  // The current actor.
  queue_port& port_;
  node_context& node_;
  caf::telemetry::int_counter* const rebalances_;

  std::optional<group_table> groups_;  // nullopt until they are loaded.
  std::string vhost_name_;             // Set when the groups are loaded.
  batch_writer writer_;
  outgoing unwritten_;  // The journal has returned these records.
  bool has_failed_write_ = false, has_ended_ = false;
  std::set<std::int64_t> timers_;  // The deadlines of the current actor's timers.

  group_ticket last_ticket_ = 0;
  std::map<group_ticket, std::shared_ptr<coordinator_call>> open_;  // At most one for each member.
  held_answers ready_, after_this_write_, after_next_write_;        // Each is null if it has none.
  const std::shared_ptr<std::atomic<std::size_t>> held_size_ = std::make_shared<std::atomic<std::size_t>>(0);
};

}  // namespace

std::unique_ptr<mailbox_logic> make_coordinator_logic(queue_port& port, const recovered_mailbox&) {
  return std::make_unique<coordinator_logic>(port);
}

}  // namespace posthorn::kafka

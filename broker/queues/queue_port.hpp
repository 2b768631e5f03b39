// The port of a mailbox: how others reach its actor, and what they may read of it at any time. It stands before the actor
// is there and stays when the actor is started anew (actors/worker.hpp). Queues, streams, exchanges that keep
// messages and durable actors all stand behind one of these.
//
// Owned by  the topology and its copies; a durable actor's by the registry of actors. A connection with an older copy may
//           still send to a removed queue: the port itself then answers, as the queue would have.
#pragma once

#include "actors/worker.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/queue_stats.hpp"
#include "broker/queues/reservations/stream_fences.hpp"
#include "broker/telemetry/turn_stats.hpp"

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace posthorn {

class awake_actor;
struct subscribed_actor;
struct quota_account;

// The origin stands in the port before there is an actor, and never changes.
struct queue_origin {
  node_context& node;
  posthorn::journal& journal;
  std::weak_ptr<vhost_port> vhost;  // upward
  std::string name;
  bool auto_delete = false;
};

// The memory of the actor behind a port, and its handlers: header worker.hpp says who calls them.
class mailbox_logic {
public:
  mailbox_logic() = default;
  virtual ~mailbox_logic() = default;
  mailbox_logic(const mailbox_logic&) = delete;
  mailbox_logic& operator=(const mailbox_logic&) = delete;

  virtual void begin(worker_actor::pointer self, bool after_failure) = 0;
  virtual void on(queue_message& message) = 0;
  virtual void discard(queue_message& message) = 0;
  virtual void on_idle() = 0;
  virtual void on_tick(const tick& t) = 0;
  virtual void on_down(const caf::down_msg& down) = 0;
};

// Figures of a stream, beside those that every queue has: as they were a moment ago. Written by its actor, read by anyone.
struct stream_figures {
  std::atomic<std::uint64_t> segments{0};
  std::atomic<std::uint64_t> first_offset{0}, next_offset{0};  // equal: nothing can be read
  std::atomic<std::uint64_t> lag_max{0};  // offsets that the reader furthest behind has to go
  // Only a partition sets this. Its readers of committed records stop here.
  std::atomic<std::uint64_t> stable_offset{0};
  stream_fences fences;  // Senders write these.

  struct reader {
    std::uint64_t lag = 0;     // offsets that it has to go
    std::uint64_t offset = 0;  // it gets this one next
    consumer_id id{};
    friend auto operator<=>(const reader&, const reader&) = default;
  };

  // The reader furthest behind comes first; of many readers, the others are left out. Any thread.
  [[nodiscard]] std::vector<reader> readers() const {
    const std::lock_guard guard{mutex_};
    return readers_;
  }
  [[nodiscard]] std::vector<std::uint64_t> lags() const {
    std::vector<std::uint64_t> out;
    for (const auto& one : readers()) out.push_back(one.lag);
    return out;
  }
  void set_readers(std::vector<reader> now) {
    const std::lock_guard guard{mutex_};
    readers_ = std::move(now);
  }

private:
  mutable std::mutex mutex_;
  std::vector<reader> readers_;
};

// The state of an outbox, as it was a moment ago. Its actor writes it, and senders read it on any thread.
struct outbox_figures {
  std::atomic<std::uint64_t> count{0}, size{0};  // The size is in bytes of bodies, and is an estimate.
  // The receiver has not kept up since this time, by the node's clock for durations; 0 while it does.
  std::atomic<std::int64_t> stalled_since{0};
  std::atomic<bool> is_receiver_full{false};  // The receiver rejected the last parcel because of its limit.
  std::atomic<bool> is_empty{false};          // Unlike `count`, this is never true too early.
};

// How long messages take, on the average: from when one was handed to whoever handles it until it was done with.
// Written by the mailbox's actor, read by anyone.
class response_time {
public:
  // One message took so long. A negative time, by a clock that was set, counts as none.
  void note(std::int64_t nanoseconds) noexcept {
    const auto known = average_.load(std::memory_order_relaxed);
    const auto took = nanoseconds > 0 ? nanoseconds : 1;
    average_.store(known == 0 ? took : known + (took - known) / 8, std::memory_order_relaxed);
  }
  // A moving average; 0: no message was done with yet.
  [[nodiscard]] std::int64_t nanoseconds() const noexcept { return average_.load(std::memory_order_relaxed); }

private:
  std::atomic<std::int64_t> average_{0};
};

struct queue_port final : mailbox_port, std::enable_shared_from_this<queue_port> {
  static constexpr const char* kind = "posthorn.queue";

  queue_port();
  explicit queue_port(std::shared_ptr<const mailbox_rules> rules);
  ~queue_port() override;

  // Any thread.
  void post(queue_message message);
  // The node's journal answers a batch by this. If nothing waits for the answer, it stays in `answer` and wakes nobody.
  void tell_written();
  // A sequence for a message that another actor will store here. Nothing: the mailbox is closed.
  [[nodiscard]] std::optional<sequence> reserve();
  // Writes the first state of a new durable actor, unless that has happened. Call it before anything is written
  // to the actor's mailbox.
  void create_actor();
  // Writes the first batch of a new durable actor to its journal. If the batch has a state, it replaces
  // `first_write`, which it keeps in `outgoing::creation`.
  void create_actor_with(write_batch batch);
  // The journal calls this if it has no room for such a batch, and writes the result before all later batches.
  [[nodiscard]] write_batch take_creation(outgoing& unwritten);
  // Messages have come for which sequences were reserved. By its actor.
  void take_reserved(const std::vector<loaded_message>& stored);
  [[nodiscard]] mailbox_logic& logic() noexcept { return *state; }
  // When the mailbox is removed, by its actor. From the first call on, no sequence is reserved; from the second on, the port
  // itself answers all messages, those included that the actor has not handled.
  void close_to_others();
  void close();
  // Its actor calls this when the lead is over. The port then drops every message, and only an operator's order is answered.
  void close_silently();
  void drop_silently(const queue_message& message) const;
  // Nobody can reserve a sequence any more. Any thread.
  [[nodiscard]] bool is_closed();
  // The node is dropped as by a crash, and nobody works on this port any more: it forgets everything.
  void abandon();

  inbox<queue_message> in;
  actor_status status;
  std::unique_ptr<mailbox_logic> state;  // used by its actor only; null before the first one

  // False: there is nothing to do yet, and it has no actor. Changes once, by the first message.
  std::atomic<bool> is_wanted{true};

  // The state of the answer to the batch under way: broker/queues/writing/batch_writer.hpp.
  enum class answer_state : std::uint8_t { awaited, not_awaited, written };
  std::atomic<answer_state> answer{answer_state::awaited};

  // The queue defers its next batch until this time; 0 if it does not. See broker/queues/writing/deferred_writes.hpp.
  std::atomic<std::int64_t> write_due{0};

  // The figures of a queue count its messages only if they are `known`: broker/queues/loading/unread_queues.hpp.
  enum class content_state : std::uint8_t { known, unread, damaged };
  std::atomic<content_state> content{content_state::known};
  // The mailbox rejects requests after repeated failures: broker/queues/loading/rebuild.hpp.
  std::atomic<bool> is_stopped{false};

  // fixed after construction
  std::unique_ptr<const queue_origin> origin;  // what its actor begins with; null in a forwarding port
  mailbox_id id{};
  bool durable = false;
  bool is_quorum = false;  // its type, which no policy changes
  bool delays = false;     // it is an exchange's: messages wait here until their time has come
  std::shared_ptr<const exchange_definition> exchange;  // null unless this is the mailbox of an exchange
  std::unique_ptr<stream_figures> stream;               // null: it is none
  std::string described;                                // "queue 'q' in vhost '/'"

  // The mailbox lives on this other node, and the actor behind the port is its outbox (broker/interfaces/other_nodes.hpp).
  std::optional<node_number> remote_home;
  [[nodiscard]] bool is_proxy() const noexcept { return remote_home.has_value(); }
  std::shared_ptr<queue_port> shared_outbox;  // the proxy of a durable actor has no outbox of its own
  outbox_figures outbox;
  // The mailbox was lost with its node, and one with another id takes its place. The outbox behind this proxy
  // moves its messages to an outbox that follows the address.
  std::atomic<bool> is_replaced{false};

  // A replicated mailbox has a proxy port on every node, which stays, and whose `remote_home` is only where it began. Its
  // leader also has a *led port* with the actor behind it, which ends with the lead (broker/interfaces/replication.hpp).
  group_id group{};
  [[nodiscard]] bool is_replicated() const noexcept { return group != group_id{}; }
  std::atomic<std::shared_ptr<queue_port>> led;  // a proxy port has this while its node leads
  std::shared_ptr<journal> lead;                 // a led port keeps the journal of its origin alive
  // The node on which the mailbox's actor runs now. Nothing: its group has no leader that this node knows.
  [[nodiscard]] std::optional<node_number> home() const;

  // A queue that a group adopts gets a new port, and the old one retires: broker/queues/replication/succession.hpp.
  std::shared_ptr<queue_port> predecessor;
  std::atomic<std::weak_ptr<queue_port>> successor;
  enum class retirement : std::uint8_t { none, announced, due, over };
  std::atomic<retirement> retires{retirement::none};
  // No message behind this one was delivered. The old port hands that on to the first led port, and to no later one.
  std::atomic<sequence> delivered_up_to{sequence_end};
  enum class pause_state : std::uint8_t { none, asked, paused };
  std::atomic<pause_state> pause{pause_state::none};

  std::shared_ptr<awake_actor> scheduled;  // null unless this is the mailbox of a durable actor
  std::string path;  // of the durable actor whose mailbox this is; empty: it is a queue or an exchange
  // A message that comes when the durable actor has fallen asleep goes this way, to whoever has its name then. False, and the
  // message is left as it was: this program has no such kind of actors. Null for a queue.
  std::function<bool(queue_message&)> elsewhere;

  // The last sequence that was given to a message, by the mailbox's actor or by another that stores the message here.
  // Only its actor may read it directly: others call `last_given`, since that of an unread queue is still in the store.
  std::atomic<std::uint64_t> last_sequence{0};
  std::atomic<bool> knows_last_sequence{true};
  [[nodiscard]] sequence last_given();
  // The messages of an unread queue up to this one are from before the node's start. Any thread.
  [[nodiscard]] sequence last_at_start();
  std::mutex reserved_mutex;         // guards the four below
  std::uint32_t reserved_count = 0;  // sequences that were reserved, and whose messages have not come
  bool closed = false;
  bool is_in_store = true;  // false: the store does not know yet whose it is, and its actor stays awake
  // A new actor has this until `create_actor`, and may fall asleep without a trace until then.
  std::shared_ptr<outgoing> first_write;
  // This thread runs the first turns of a new actor. Their messages to the actor itself need no `first_write`.
  std::atomic<std::thread::id> creator{};

  // At most this many messages need attention. Only the dead-letter queue of a kind sets it: unhandled_letters.hpp.
  std::atomic<std::uint64_t> unhandled_max{UINT64_MAX};

  // The store had nothing of this actor, so its first handler need not look for events.
  std::atomic<bool> is_new{false};

  // It is only a way to an actor (see make_forwarding_port).
  [[nodiscard]] bool is_forwarding_port() const noexcept { return origin == nullptr; }
  // The rules by its arguments and the policies of now. Any thread; never null.
  [[nodiscard]] std::shared_ptr<const mailbox_rules> rules() const noexcept { return rules_.load(); }
  // Called by the actor of its vhost, which then tells the mailbox's actor.
  void set_rules(mailbox_rules rules) { rules_ = std::make_shared<const mailbox_rules>(std::move(rules)); }
  // Its messages count for the quota of this account. Null for a durable actor, which could count only while it is awake.
  [[nodiscard]] std::shared_ptr<quota_account> account() const;
  // It refuses messages just now.
  [[nodiscard]] bool is_full() const noexcept;
  // Messages that are on their way count as `coming` for as long as the result lives. It travels with them, so it ends when
  // `ready` counts them, or when they are dropped. Any thread.
  [[nodiscard]] std::shared_ptr<void> claim_room(std::uint64_t count, std::uint64_t size);
  // The same for messages in the store that its actor has yet to count.
  static constexpr std::uint64_t all_room_count = 1ULL << 48U, all_room_size = 1ULL << 60U;
  [[nodiscard]] std::shared_ptr<void> claim_all_room() { return claim_room(all_room_count, all_room_size); }

  // The messages that went through it, counted. Made with the first one, for many queues never have any. By its actor.
  [[nodiscard]] queue_stats& figures() {
    if (own_figures_ == nullptr) [[unlikely]]
      make_figures();
    return *own_figures_;
  }
  // The same for everybody else; null: nothing did.
  [[nodiscard]] const queue_stats* known_figures() const noexcept { return shown_figures_.load(); }

  std::atomic<std::uint64_t> ready{0}, held{0}, consumers{0};
  std::atomic<std::uint64_t> delayed{0}, dead_waiting{0};  // messages that stand aside: see mailbox.hpp
  std::atomic<std::uint64_t> ready_size{0};                // bytes of bodies
  // Read these two before the counts above, so that no message is missed on its way from here to there.
  std::atomic<std::uint64_t> coming{0}, coming_size{0};
  // Transactions have reserved capacity for this many messages and bytes: transaction_hold.hpp.
  std::atomic<std::uint64_t> admitted{0}, admitted_size{0};
  // When the message came whose turn is next, in milliseconds since 1970; 0: there is none. Of one from before the node's start,
  // that start.
  std::atomic<std::int64_t> head_since{0};
  // The consumer that gets all, where a queue has a single active one; 0: each gets its part, or there is none.
  std::atomic<std::uint64_t> active_consumer{0};
  std::atomic<std::uint64_t> resident{0};  // bytes of memory for messages
  // Its actor has little to do for a message, and reads nothing from the store: whoever wakes it may run it (run_here.hpp).
  std::atomic<bool> is_brief{false};
  // A federation link sets the first. From then on, the queue keeps the second at `mailbox::has_starved_consumer`.
  std::atomic<bool> is_federated{false}, is_starved{false};
  response_time response;
  turn_stats turns;
  std::atomic<std::shared_ptr<const departed_consumer>> last_consumer;  // its connection writes this
  // A durable actor sets this when a turn has gone well since its supervisor has looked.
  std::atomic<bool> has_worked{false};
  // The same: since when messages wait and none was done with, in milliseconds since 1970; 0: none waits.
  std::atomic<std::int64_t> stands_since{0};
  // A durable actor tries a failed message again at this time, in milliseconds since 1970; 0: none waits for that.
  std::atomic<std::int64_t> next_try_at{0};
  // The same: the name of the type whose message has its turn now, which stands in its kind. Null: none has.
  std::atomic<const std::string*> in_turn{nullptr};
  // Null unless this is the forwarding port of a subscription. It is fixed after construction.
  std::shared_ptr<const subscribed_actor> subscriber;
  // Null unless this is a client's mailbox. It takes the replies of turns on the thread that hands them over.
  using sink = std::function<void(const envelope_ptr&)>;
  std::unique_ptr<const sink> reply_sink;

private:
  void wake();
  void make_figures();
  void write_first();
  [[nodiscard]] write_batch creation_batch(std::shared_ptr<outgoing> first);

  std::atomic<bool> is_silent_{false};
  sequence last_at_start_{};  // under `reserved_mutex`
  std::unique_ptr<queue_stats> own_figures_;
  std::atomic<const queue_stats*> shown_figures_{nullptr};
  std::atomic<std::shared_ptr<const mailbox_rules>> rules_ = std::make_shared<const mailbox_rules>();
};

[[nodiscard]] inline queue_port& port_of(const queue_definition& queue) noexcept {
  return static_cast<queue_port&>(*queue.port);
}

}  // namespace posthorn

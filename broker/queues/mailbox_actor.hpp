// The common part of the actors that stand behind a `mailbox`: messages come in, the journal makes them durable, those that
// die go to the dead-letter exchange, and those that expire do so in time. A queue hands the messages to its consumers
// (queue.cpp), a durable actor to its own turns (durable/turns/actor_mailbox.cpp).
//
// Every handler ends with `run`, which hands out what can go, in the order in which it came about.
//
// Ownership   stands in the port, outlives the actor, and is used in its handlers only.
#pragma once

#include "broker/limits/quota_account.hpp"
#include "broker/queues/clients/noted_deliveries.hpp"
#include "broker/queues/clients/queue_peers.hpp"
#include "broker/queues/clients/shared_limits.hpp"
#include "broker/queues/dead_letters/dead_letter_sender.hpp"
#include "broker/queues/dead_letters/waiting_letters.hpp"
#include "broker/queues/head_timestamp.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/queues/repair/mailbox_repairs.hpp"
#include "broker/queues/replication/leader_records.hpp"
#include "broker/queues/salvaged_state.hpp"
#include "broker/queues/writing/batch_writer.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "mailbox/queue/arrival_times.hpp"
#include "mailbox/queue/mailbox.hpp"
#include "mailbox/queue/write_deadlines.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace posthorn {

// After a handler was left in the middle, on its thread: the next one starts with nothing left over.
void drop_unfinished_effects();

class recalled_requests;
class reserved_parcels;

class mailbox_actor : public salvageable_logic {
public:
  mailbox_actor(queue_port& port, const recovered_mailbox& recovered);
  // `may_end_node` says that a handler in this process takes the messages.
  mailbox_actor(queue_port& port, const recovered_mailbox& recovered, bool may_end_node);
  ~mailbox_actor() override;

  void discard(queue_message& message) override;
  void on_idle() override {}
  void salvage(salvaged_state& into) override;

protected:
  // Beside batch_writer::retry_tick.
  static constexpr std::uint64_t expiry_tick = 2, linger_tick = 100;

  struct waiting_request {
    connection_actor from;
    request_token token = 0;
  };

  // A new actor works for the mailbox. False: the mailbox is removed, and the actor ends.
  [[nodiscard]] bool begin_work(worker_actor::pointer self);

  // Whatever happened: hands out, settles and writes what can be by now.
  void run(std::int64_t now);
  void run() { run(node_.now()); }

  // --- what the two do in their own way ---

  // With the deliveries and dead letters in `fx`, before anything is sent.
  virtual void take_effects(std::int64_t now) = 0;
  // When the mailbox is to go because nobody uses it.
  [[nodiscard]] virtual std::optional<std::int64_t> unused_at() const { return std::nullopt; }
  // The last step of `run`.
  virtual void end_run(std::int64_t) {}
  // Deliveries in `fx` go to whoever takes them, because what they waited for is written.
  virtual void hand_over() = 0;
  // The part of `next_` that goes with this batch.
  [[nodiscard]] virtual outgoing take_outgoing(journal_batch& batch) = 0;
  // Everything in `fx` goes to the connections.
  void send_out();

  // --- messages that both handle alike ---

  void handle(publish_batch& message);
  void handle(arrived& message);
  void handle(ask_exchange&) {}
  void handle(take_over&) {}
  void handle(order_actor&) {}
  void handle(call_mailbox&) {}
  void handle(hold_changed& message);  // The hold has no answers.
  void handle(repair& message);
  void handle(change_rules&);
  void handle(await_erased& request);
  void handle(inspect_queue& request);
  void handle(finish_queue& message);
  void handle(journal_written&);
  void handle(journal_unwritten& message);
  // Whoever publishes or consumes here is told nothing: the mailbox's next leader answers.
  void handle(journal_lead_lost&);

  template <class Request>
  void refuse(const Request& request, refusal::kind why, std::string text) {
    self_->send(request.from, reply{request.token, refusal{why, std::move(text)}});
  }
  // Answered when the journal has it, so that nothing purged comes back.
  void purge(purge_queue& request);
  // Calls `then` when all erasures and dead letters so far are durable, unless the mailbox ends or fails first.
  void when_erased(std::function<void()> then) { purges_.push_back({.who = {}, .then = std::move(then)}); }
  // The mailbox is removed: settles and answers everybody, and ends the actor.
  void remove();

  // --- the steps of `run` ---

  void dispatch(std::int64_t now);
  // Deliveries wait for their notes, except when there is no room on the disk.
  void hold_back_noted() {
    if (!writer_.is_waiting()) noted_.hold_back(fx(), batch_count_ + 1);
  }
  // Sets a timer for the next time at which something happens by itself: in the mailbox, or at `other`.
  void arm_expiry(std::int64_t now, std::optional<std::int64_t> other = std::nullopt);
  void on_expiry_tick() noexcept;
  void write();
  // Lengths are published before anybody is answered, who may ask the management API next.
  void publish_lengths();
  void publish_counts(std::int64_t now);

  void load();
  [[nodiscard]] mailbox::store_reader reader() const {
    return [this](const load_request& request) { return writer_.load(request); };
  }
  queue_peers::peer& peer_of(connection_id id, const connection_actor& handle) {
    return peers_.at(self_, id, handle, watches_peers_);
  }

  // Each worker thread runs one handler at a time, and every handler leaves it empty: so all mailboxes of a thread share one,
  // and an idle mailbox holds no buffers.
  static effects& fx() {
    static thread_local effects shared;
    return shared;
  }

  worker_actor::pointer self_ = nullptr;  // the actor of now

  // fixed after construction
  queue_port& port_;
  const queue_origin& origin_;
  node_context& node_;
  bool watches_peers_ = true;  // the actor hears when a connection ends

  std::shared_ptr<const mailbox_rules> rules_;  // those that the mailbox has
  mailbox box_;
  batch_writer writer_;
  queue_peers peers_;
  shared_limits limits_;
  noted_deliveries noted_;
  dead_letter_sender dead_letters_;
  outgoing next_;  // what goes to others with the next batch
  // This knows from which messages the dead letters in `next_` come. It is empty for a durable actor.
  waiting_letters letters_;
  std::int64_t last_used_;  // milliseconds since 1970
  arrival_times arrivals_;
  head_timestamp head_timestamp_;
  std::unique_ptr<mailbox_repairs> repairs_;    // null until an operator gives an order
  std::unique_ptr<leader_records> records_;     // null: the mailbox is not replicated
  std::unique_ptr<reserved_parcels> parcels_;   // null until a link consumes from the queue
  std::unique_ptr<recalled_requests> recalls_;  // null unless workers of an activity consume from the queue
  bool is_linger_armed_ = false;                // a `linger_tick` will come
  bool removed_ = false;
  bool is_write_held_ = false;     // the next batch waits a moment for the result of a worker
  bool is_write_awaited_ = false;  // A transaction waits until its messages are written.

private:
  friend void drop_unfinished_effects();

  struct waiting_purge {
    waiting_request who;
    std::uint64_t count = 0;
    bool sent = false;  // its erasures are in the batch under way
    bool is_patient = false;
    std::function<void()> then{};  // If it is set, `who` is nobody.
  };

  void publish(std::vector<arrival>& messages, std::int64_t now, bool is_admitted = false);
  void note_arrivals(std::int64_t now) {
    arrivals_.note({port_.last_sequence.load(std::memory_order_relaxed)}, now);
  }
  void release_noted(std::uint64_t batch) {
    if (noted_.release(fx(), batch)) hand_over();
  }
  void collect_parcels();
  void dispatch_plain(std::int64_t now);
  void dispatch_with_selectors(std::int64_t now);
  [[nodiscard]] bool lingers();
  [[nodiscard]] bool defers_write();
  [[nodiscard]] bool only_publishers_wait() const noexcept;
  [[nodiscard]] bool needs_no_answer(const journal_batch& batch) const noexcept;
  void forget_everything();
  void answer_purges();
  void finish();

  std::vector<waiting_purge> purges_;
  std::vector<settlement> unsettled_;  // the mailbox has settled these; they wait until there is memory
  write_deadlines deadlines_;
  std::uint64_t batch_count_ = 0;
  std::int64_t lingers_since_ = 0;            // erasures wait for an append since then; 0: none do
  std::int64_t linger_tick_at_ = 0;           // when the last `linger_tick` is due
  std::vector<std::int64_t> expiries_armed_;  // when ticks are due, the first one last
  bool deliveries_told_ = false;              // the next start of the node will know of deliveries
  std::int64_t counted_ = 0;                  // this mailbox's part of node_.resident
  stored_share stored_{port_.account()};
};

}  // namespace posthorn

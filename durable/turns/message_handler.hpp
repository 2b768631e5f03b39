// Who takes the messages of a mailbox inside the node, where a queue has consumers: a durable actor's behaviour.
//
// Called by the actor of the mailbox only, in its handlers. What it keeps besides what it saves is lost when the actor
// is started again.
#pragma once

#include "base/ring.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "broker/telemetry/problems.hpp"
#include "durable/kinds/kind_stats.hpp"
#include "durable/timers/volatile_timers.hpp"
#include "mailbox/queue/mailbox.hpp"

#include <chrono>
#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <typeinfo>
#include <utility>
#include <vector>

namespace posthorn {

class local_calls;
class remote_turns;
struct actor_erasure;
struct state_change;

// A turn may ask about this beside its message.
struct occasion {
  std::int64_t now = 0;                     // milliseconds since 1970
  std::size_t stashed = 0;                  // messages that are set aside
  const volatile_timers* timers = nullptr;  // that are set
  // The timer whose message it is; empty: it is one of the mailbox. That of a timer has no sequence and never comes again.
  std::string_view timer{};
  bool others_wait = false;  // the mailbox has further messages, or a volatile timer is set
  // Turns that run in a row share this snapshot, since taking one writes to memory that all threads use. May be null.
  std::shared_ptr<const topology>* where = nullptr;
  const mailbox* box = nullptr;            // null unless the message is in it
  const ring<delivery>* behind = nullptr;  // the messages whose turns follow; may be null
  std::string_view crash{};          // says how a run's code has crashed the node on this message, if it has
  state_change* change = nullptr;    // of the command `put`
  actor_erasure* erasure = nullptr;  // of the commands `find_family` and `erase`
};

class message_handler {
public:
  enum class verdict : std::uint8_t {
    done,      // the message is gone, with the transaction that has what was sent and the state
    stashed,   // the message is set aside; what was sent and the state count
    rejected,  // it goes to the dead letters
    failed,    // there is no trace of the turn; the message comes again, and the actor is started anew
    unknown,   // this program does not know what it is: it waits for one that does
    pending,   // it waits for a worker, and so do the messages behind it
    parked,    // it waits for a worker or a thread, and others pass it: see `remote_turns::news`
  };
  // If the turn was rejected or failed, only `why` counts.
  struct answer {
    verdict what = verdict::done;
    std::string why;
    bool changed = true;   // a message that is stashed or pending needs a batch only if this is true
    bool unstash = false;  // what was set aside before this turn comes again
    std::vector<timer_change> timers{};
    std::chrono::nanoseconds prepared_for{0};           // counts as part of the turn
    bool is_forgotten = false;                          // its timers end, and its stashed messages come again
    problem_kind problem = problem_kind::unknown_type;  // is listed if the verdict is `unknown`
    bool retries_unknown = false;                       // the messages with that verdict come again
    // A handler that `prepares` applies the delivery limit itself, by these two. Any other may set the second.
    bool is_last_attempt = false;
    std::int64_t retry_delay = 0;            // milliseconds; 0: the mailbox's rules decide
    bool may_offer = false;                  // The turn has ended a step's call: see result_offers.hpp.
    const std::type_info* thrown = nullptr;  // is set if a handler in this process has thrown
    bool is_postponed = false;    // It has failed with `turn_postponed`, or a command for a passing reason.
    bool is_delay_named = false;  // The code of a call has chosen `retry_delay`, so a restart keeps it.
  };

  virtual ~message_handler() = default;
  // A new actor starts. An error: it cannot, and must not take messages.
  virtual result<void> begin() = 0;
  // Returns true if each message needs `prepare` before its turn. Turns then run in any order.
  [[nodiscard]] virtual bool prepares() const { return false; }
  // Returns true if a message that fails must not delay the others.
  [[nodiscard]] virtual bool has_independent_messages() const { return false; }
  // Starts the work that precedes the message's turn, unless it has started already. Returns true if it has ended.
  virtual bool prepare(const delivery&) { return true; }
  // Like a turn without a message, for a handler that `prepares`. It cannot fail. Returns nullopt if nothing is due.
  virtual std::optional<answer> take_due_work(outgoing&, const occasion&) { return std::nullopt; }
  [[nodiscard]] virtual std::optional<std::int64_t> next_work_due() const { return std::nullopt; }
  // Stores what the functions of a run have written to its outputs. It needs no turn. Returns true if `to` has to be written.
  virtual bool store_outputs(outgoing& /*to*/, std::int64_t /*now*/) { return false; }
  // Returns true if it ignores a repeated reply to a step.
  [[nodiscard]] virtual bool accepts_offers() const { return false; }
  // Returns the number of running calls that have stored a heartbeat.
  [[nodiscard]] virtual std::size_t long_call_count() const { return 0; }
  // Returns null unless workers run the code.
  [[nodiscard]] virtual remote_turns* remote() const { return nullptr; }
  // Returns null until a run in the node has needed them.
  [[nodiscard]] virtual local_calls* functions() const { return nullptr; }
  // Returns true if workers run the calls of an activity. `poll_calls` then takes what they have sent, and returns true if
  // there is a new release.
  [[nodiscard]] virtual bool has_calls_in_workers() const { return false; }
  virtual bool poll_calls() { return false; }
  // Ends the attempts of all calls for good.
  virtual void close_calls() {}
  // Returns false if the actor must stay in memory for its calls.
  [[nodiscard]] virtual bool at_rest() const { return true; }
  [[nodiscard]] bool uses_workers() const { return remote() != nullptr || has_calls_in_workers(); }
  // The actor restarts, or the messages that waited for their turns have gone back to the mailbox.
  virtual void interrupt() {}
  // Undoes `prepare` for a call that waits for a worker. Returns false for any other message.
  virtual bool withdraw(const delivery&) { return false; }
  // Returns the calls that were cancelled while they waited for a retry, each of them once.
  virtual std::vector<sequence> take_cancelled() { return {}; }
  // Takes over a new release of the kind. Returns false if there is none.
  virtual bool update_kind() { return false; }
  // Returns true if the kind has changed in a way that needs a new handler, as when it moves into the node's program.
  [[nodiscard]] virtual bool is_outdated() const { return false; }
  // One turn. `sent` is empty, and counts only when the answer is `done` or `stashed`.
  virtual answer take(const delivery& message, outgoing& sent, const occasion& when) = 0;
  enum class letter_fate : std::uint8_t { unhandled, handled, dropped };
  // Decides about a message that is about to be dead-lettered, and marks it if a workflow handles its failure.
  [[nodiscard]] virtual letter_fate mark_letter(dead_letter&) const { return letter_fate::unhandled; }
  // Returns the copy of a message that leaves the mailbox unhandled, with the idempotency key of its turns.
  [[nodiscard]] virtual envelope_ptr with_own_key(sequence, const envelope_ptr& message) const {
    return message;
  }
  // Like a turn, for a message that has just been dead-lettered. It cannot fail.
  virtual answer take_death(const dead_letter&, outgoing&, const occasion&) {
    return {.why = {}, .changed = false};
  }
  // Puts what the turns have changed since the last call into `to`. `used`: the last sequence that its mailbox ever used.
  virtual void save(outgoing& to, sequence used) = 0;
  // Is called for each batch, also after turns that failed.
  virtual void complete_batch(outgoing&, sequence /*used*/) {}
  // Everything saved so far is in a batch; and that batch is readable in the store.
  virtual void on_batch_taken() {}
  virtual void on_batch_written() {}
  // Returns true if the message only reads, so that `answer_query` can serve it outside of the mailbox.
  [[nodiscard]] virtual bool is_query(const envelope&) const { return false; }
  // Puts the reply into `sent`, which is not to be written.
  virtual void answer_query(const envelope_ptr&, outgoing&, std::int64_t) {}
  // Like `save`, for the receipts among these queries. Returns true if `to` has to be written.
  virtual bool save_receipts(outgoing& /*to*/, sequence /*used*/) { return false; }
  // Returns true if the actor is forgotten, was never created or is a finished run, or if it only woke for an order.
  [[nodiscard]] virtual bool may_sleep_at_once() const { return false; }
  // Returns true if the actor is forgotten, and its last records are no longer needed.
  [[nodiscard]] virtual bool is_removable(std::int64_t) const { return false; }
  // Returns the bytes of its state.
  [[nodiscard]] virtual std::size_t state_size() const { return 0; }
  // So many turns may stand in one transaction.
  [[nodiscard]] virtual std::size_t turns_at_once() const { return 256; }
  // Those of its kind; null: nobody counts.
  [[nodiscard]] virtual const kind_stats* figures() const { return nullptr; }
  // As people know a type of message: "Deposit", where the message says "0x8034662629ab5928".
  [[nodiscard]] virtual std::string name_of_type(std::string_view type) const { return std::string{type}; }
};

// One without a state, that hands each message on: the mailbox of whoever waits for answers outside of the actors.
class message_forwarder final : public message_handler {
public:
  explicit message_forwarder(std::function<void(const envelope_ptr&)> take) : take_{std::move(take)} {}
  result<void> begin() override { return {}; }
  answer take(const delivery& message, outgoing&, const occasion&) override {
    take_(message.message);
    return {.why = {}, .changed = false};
  }
  void save(outgoing&, sequence) override {}

private:
  std::function<void(const envelope_ptr&)> take_;
};

}  // namespace posthorn

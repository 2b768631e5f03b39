// Runs the turns of a durable actor: decides which message its message_handler takes next, and what then becomes of the
// message.
//
// It is a part of the actor of the mailbox (actor_mailbox.cpp), which hands it the deliveries of the mailbox, and writes what
// the turns have changed with the mailbox's next batch. It consumes under an id of its own, and holds a message until its
// turn is over; messages that a turn sets aside are held under a second id, so that they keep nobody waiting.
//
// Messages are taken one at a time and in order. When one fails, the actor ends with the failure as its reason, and its
// successor starts at once. The message stands aside, longer each time, and so do the later ones of its sender. Others go on,
// unless the kind wants a strict order. While one after the other fails, they are tried slowly, for it may be that nothing
// works just now. The calls of an activity are exempt from that.
//
// A successor keeps the timers only after a failed turn. Messages that were set aside come again.
//
// Ownership   the actor's mailbox owns it; box, port and node outlive it.
// Threads     the actor's.
#pragma once

#include "actors/supervisor_state.hpp"
#include "base/ring.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "durable/scheduler/sleeper.hpp"
#include "durable/timers/volatile_timers.hpp"
#include "durable/turns/message_handler.hpp"
#include "durable/turns/result_offers.hpp"
#include "durable/turns/sender_lines.hpp"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace posthorn {

class actor_command;

class turn_runner {
public:
  // The ticks that make the mailbox's actor look for turns again.
  static constexpr std::uint64_t next_turn_tick = 4, timer_tick = 5;

  turn_runner(node_context& node, queue_port& port, mailbox& box, const backoff& pause,
              std::unique_ptr<message_handler> handler);

  // A new actor starts. When its message_handler cannot take messages, the mailbox goes on without turns, and the actor ends
  // once, with the handler's error as its reason.
  void begin(worker_actor::pointer self, effects& fx);

  // The new handler gets all messages again, and keeps the timers. It must not use workers.
  void replace_handler(std::unique_ptr<message_handler> next, effects& fx);

  // The deliveries in `from` wait for their turns.
  void keep(effects& from);
  // Takes one cancellation out of the mailbox, even if calls fill the prefetch. Returns false if there is none, or if
  // `fx.load` asks for it first.
  bool fetch_urgent(effects& fx, std::int64_t now);
  // Runs the turns that may run at `now` (milliseconds since 1970), and puts what is to be written into `to`. False: no turn
  // may run yet.
  bool take(effects& fx, outgoing& to, std::int64_t now);
  // There is more to take at once.
  [[nodiscard]] bool wants_turn(std::int64_t now) const {
    return (!to_take_.empty() || timers_.waiting() != nullptr || needs_dispatch_ ||
            (lacks_credit_ && !holds_too_many())) &&
           !is_pending_ && may_take(now);
  }
  // Delivers the reply into `fx` if it can have its turn at once. Otherwise, the offer is declined.
  void take_offer(std::shared_ptr<result_offer> offer, effects& fx, std::int64_t now);
  // Ends the offers of an activity that are decided or have expired by `now`.
  void settle_offers(effects& fx, outgoing& to, std::int64_t now);
  void cancel_offers();
  [[nodiscard]] bool awaits_foreign_erasures() const { return offers_ && offers_->are_being_erased(); }
  // Takes what workers have sent. Returns true if messages went back to the mailbox.
  bool poll_workers(effects& fx);
  // The same for the queue of an activity.
  bool poll_calls(effects& fx);
  // The same for the threads of local steps.
  bool poll_functions(effects& fx);
  // Returns the message whose turn waits for a worker, or 0.
  [[nodiscard]] sequence pending() const noexcept {
    return is_pending_ && !to_take_.empty() ? to_take_.front().at : sequence{};
  }
  // Returns `sequence_end` if no delivered message waits for its turn.
  [[nodiscard]] sequence next_to_take() const noexcept {
    return to_take_.empty() ? sequence_end : to_take_.front().at;
  }
  [[nodiscard]] remote_turns* remote() const noexcept { return remote_; }
  [[nodiscard]] bool has_calls_in_workers() const noexcept { return has_calls_in_workers_; }
  void close_calls();
  void on_timer_tick() noexcept { armed_ = 0; }
  // Gives all messages back to the mailbox, those included that were set aside, so that they are ready there.
  void give_back_all(effects& fx);
  // The same for those whose type nobody knows.
  void give_back_unknown(effects& fx);
  // The same for those that wait for a worker or a thread.
  void give_back_parked(effects& fx) { box_.release(parked_, fx, blame::no); }
  // No turn runs before this time.
  [[nodiscard]] std::int64_t pause_end() const noexcept { return from_; }
  // The next turn does not wait because of the last failure.
  void end_pause() noexcept { from_ = 0; }
  // A message was given up, and its dead letter is on its way.
  void tell_of_death(const dead_letter& dead, const mailbox_rules& rules);
  // Lets the handler tell the sender of that message.
  void reply_to_dead(const dead_letter& dead, effects& fx, outgoing& to, std::int64_t now);
  // Everything that the turns so far have changed is in a batch.
  void on_batch_taken() {
    unwritten_ = 0;
    handler_->on_batch_taken();
  }
  // Runs an order of durable/kinds/actor_command.hpp as a turn, even while the actor cannot handle messages.
  // Returns nullopt if it waits for a worker, and has to be repeated.
  [[nodiscard]] std::optional<result<void>> take_order(const actor_command& order, effects& fx, outgoing& to,
                                                       std::int64_t now);
  [[nodiscard]] message_handler& handler() const noexcept { return *handler_; }
  [[nodiscard]] bool is_able() const noexcept { return !unable_; }
  // Turns that went well.
  [[nodiscard]] std::uint64_t count() const noexcept { return count_; }
  // The last turn failed, and the messages behind it have to wait.
  [[nodiscard]] bool has_failed() const noexcept { return failed_.has_value(); }
  // The reason why the actor has to end, given once.
  [[nodiscard]] std::optional<std::string> failure() { return std::exchange(failed_, std::nullopt); }
  // Nothing would be lost if it fell asleep.
  [[nodiscard]] bool at_rest() const;

  // --- the order of each sender (turn_runner_order.cpp) ---

  // Finds the senders of the messages that wait for a retry in a new mailbox. Call it once, before the first delivery.
  void restore_lines(const mailbox::store_reader& read);
  // An operator is about to remove some of these messages.
  void expect_removals(sequence_range among);
  // Lets the messages go on that were held behind dead letters or removed messages, and updates the listed problem.
  void update_lines(const effects& fx);
  // Returns true, once, if delivered messages have gone back to the mailbox. Later deliveries must then follow them.
  [[nodiscard]] bool take_has_given_back() noexcept { return std::exchange(has_given_back_, false); }

  // --- sleeping with messages (turn_runner_sleep.cpp) ---

  // Sets `cause` and `until`, and what `resume` needs. Returns false if the actor would lose something by sleeping.
  [[nodiscard]] bool describe_wait(sleeper_facts& into, std::int64_t now) const;
  // Call it before `begin`. A new release ends the pause.
  void resume(const sleeper_facts& slept, bool is_same_release);
  [[nodiscard]] actor_trouble trouble() const noexcept;
  // Returns the messages that wait for the end of a pause to the mailbox, so that none counts as delivered.
  void return_paused(std::int64_t now);
  // No turn runs while it is held back.
  void hold_back(bool is_held) noexcept { is_held_back_ = is_held; }
  [[nodiscard]] bool is_held_back() const noexcept { return is_held_back_; }

private:
  void consume();
  void begin_handler();
  [[nodiscard]] bool may_take(std::int64_t now) const;
  [[nodiscard]] bool timer_is_next(bool none_ready) const;
  // Turns that run in a row share these.
  struct turn_buffers {
    outgoing sent;  // is empty between turns
    std::shared_ptr<const topology> where;
  };
  enum class turn_end : std::uint8_t { taken, failed, pending, parked, postponed };
  turn_end take_message(effects& fx, outgoing& to, turn_buffers& buffers, std::int64_t now);
  [[nodiscard]] bool make_offer(const delivery& request, outgoing& sent, std::int64_t now);
  turn_end end_offered_turn(outgoing& sent, message_handler::answer& answer, outgoing& to, effects& fx);
  void note_wait(turn_end end, std::int64_t begun);
  void note_duration(std::int64_t begun, std::int64_t took, bool has_failed);
  turn_end take_timer(effects& fx, outgoing& to, std::int64_t now);
  void give_up_timer(const envelope_ptr& message, const std::string& why, outgoing& to, std::int64_t now);
  message_handler::answer run(const delivery& message, outgoing& sent, const occasion& when);
  message_handler::answer run_traced(const delivery& message, outgoing& sent, const occasion& when);
  void carry_out(outgoing&& sent, message_handler::answer& answer, outgoing& to, effects& fx);
  void save(outgoing& to);
  void take_due_work(effects& fx, outgoing& to, std::int64_t now);
  void keep_prepared(effects& from);
  void give_back_untaken(effects& fx);
  void wait_after_failure(std::int64_t now, std::uint32_t attempts);
  void pause_turns(std::int64_t now, std::chrono::milliseconds delay);
  [[nodiscard]] std::chrono::milliseconds pause_after(std::uint32_t failures,
                                                      std::chrono::milliseconds most) const;
  void tell_of_failures();
  // Returns true if a turn has found the problem that the actor had before its sleep.
  [[nodiscard]] bool is_listed_since_sleep(const message_handler::answer& kept) const;
  void end_slept_problems();
  void arm_timers(std::int64_t now);
  [[nodiscard]] bool orders_senders() const;
  // Returns true if the lines are full, and the next message of the mailbox might add to them.
  [[nodiscard]] bool holds_too_many() const noexcept;
  void hold_successors_of(sequence at, const envelope& message);
  void release_successors_of(sequence at);
  void line_up(delivery message);
  void wake_held(const std::vector<sequence>& woken);

  // fixed after construction, except by `replace_handler`
  node_context& node_;
  queue_port& port_;
  mailbox& box_;
  const backoff pause_;
  std::unique_ptr<message_handler> handler_;
  const consumer_id own_;      // takes messages
  const consumer_id aside_;    // holds those that are set aside
  const consumer_id unknown_;  // holds those of unknown types
  remote_turns* remote_ = handler_->remote();
  bool has_calls_in_workers_ = handler_->has_calls_in_workers();
  const consumer_id parked_;  // holds those that are parked

  worker_actor::pointer self_ = nullptr;      // the actor of now
  ring<delivery> to_take_;                    // messages that wait for their turns
  std::vector<delivery> preparing_;           // see `message_handler::prepare`
  std::chrono::nanoseconds prepared_for_{0};  // the last turn was prepared for this long
  std::size_t stashed_ = 0;                   // messages that are set aside
  volatile_timers timers_;
  std::vector<result_offer::outcome> accepted_;  // The mailbox still expects these replies.
  std::unique_ptr<result_offers> offers_;        // null until an activity makes one
  std::shared_ptr<result_offer>
      offered_;             // Its reply is the next message of a run, and is not in the mailbox.
  std::int64_t armed_ = 0;  // when the next timer_tick is due; 0: none is
  bool changed_ = false;    // the message_handler has something to save
  std::optional<std::string> failed_;
  bool unable_ = false;           // the message_handler cannot take messages at all
  std::int64_t from_ = 0;         // no turn before this time
  unsigned failures_in_row_ = 0;  // of different messages
  std::uint64_t count_ = 0;
  bool last_failed_ = false;  // the last turn did
  bool is_failing_ = false;   // the node's problems have it
  bool has_unknown_ = false;  // the same
  bool has_stopped_ = false;  // That problem is of a stopped run.
  bool is_held_back_ = false;
  bool keeps_timers_ = false;  // The actor restarts because a turn has failed.
  // The node's problems may still list this from before the actor slept.
  actor_trouble slept_trouble_ = actor_trouble::none;
  std::size_t unwritten_ = 0;  // turns that are in no batch yet
  bool batch_is_full_ = false;
  bool is_pending_ = false;  // the next turn waits for a worker
  sequence traced_{};        // the tracer knows that this pending message was delivered
  // The next turn first asked for a worker at this time of the steady clock, or never if it is 0.
  std::int64_t pending_since_ = 0;
  sender_lines lines_;
  std::optional<sequence_range> removals_;  // The lines may have messages in this range that are gone.
  std::size_t reported_held_count_ = 0;
  bool needs_dispatch_ = false;  // Holding or waking messages has given the mailbox more to deliver.
  bool has_given_back_ = false;
  bool lacks_credit_ = false;  // It held too many messages when it last set its credit.
};

}  // namespace posthorn

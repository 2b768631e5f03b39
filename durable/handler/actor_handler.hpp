// The handler of a durable actor's mailbox. These files implement it: durable_actor.cpp runs turns and queries,
// durable_actor_workers.cpp waits for workers, durable_actor_records.cpp records replies,
// durable_actor_requests.cpp decides which requests need a turn and how they end, durable_actor_commands.cpp
// forgets the actor and follows the node's orders, durable_actor_states.cpp replaces its state,
// durable_actor_traces.cpp erases what it leaves when it is forgotten, and durable_actor_live.cpp reads and stores outputs.
// The queue of an activity extends this class.
//
// Threads   the actor's.
#pragma once

#include "broker/interfaces/requests.hpp"
#include "durable/handler/call_deadlines.hpp"
#include "durable/handler/durable_actor.hpp"
#include "durable/outputs/attempt_output.hpp"
#include "durable/state/actor_entries.hpp"
#include "durable/state/known_callers.hpp"
#include "durable/state/known_senders.hpp"
#include "durable/timers/forget_timer.hpp"
#include "durable/turns/local_calls.hpp"
#include "durable/turns/message_handler.hpp"
#include "durable/turns/node_turn.hpp"
#include "durable/turns/recorded_replies.hpp"
#include "durable/turns/remote_turns.hpp"

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>

namespace posthorn {

class crash_log;

class actor_handler : public message_handler {
public:
  explicit actor_handler(actor_parts parts);

  result<void> begin() override;
  [[nodiscard]] bool has_independent_messages() const override { return kind_->is_activity(); }
  [[nodiscard]] bool accepts_offers() const override { return kind_->is_workflow; }
  answer take(const delivery& message, outgoing& sent, const occasion& when) override;
  answer take_death(const dead_letter& dead, outgoing& sent, const occasion& when) override;
  void save(outgoing& to, sequence used) override;
  [[nodiscard]] letter_fate mark_letter(dead_letter& dead) const override;
  bool save_receipts(outgoing& to, sequence used) override;
  void complete_batch(outgoing& to, sequence used) override;
  void on_batch_taken() override {
    entries_.on_batch_taken();
    if (remote_) remote_->on_batch_taken();
    outputs_under_way_ = std::exchange(unwritten_outputs_, {});
  }
  void on_batch_written() override {
    entries_.on_batch_written();
    if (remote_) remote_->on_batch_written();
    for (const auto& one : std::exchange(outputs_under_way_, {})) one->on_stored();
  }
  bool store_outputs(outgoing& to, std::int64_t now) override;
  [[nodiscard]] remote_turns* remote() const override { return remote_.get(); }
  [[nodiscard]] local_calls* functions() const override { return functions_.calls.get(); }
  bool update_kind() override;
  [[nodiscard]] bool is_outdated() const override;
  [[nodiscard]] bool is_query(const envelope& message) const override;
  void answer_query(const envelope_ptr& query, outgoing& sent, std::int64_t now) override;
  [[nodiscard]] bool may_sleep_at_once() const override { return !exists() || !was_asked_ || has_run_ended_; }
  [[nodiscard]] bool is_removable(std::int64_t now) const override {
    return state_.life == actor_life::forgotten && end_.is_removable(now) && !has_traces_to_erase();
  }
  [[nodiscard]] std::size_t state_size() const override { return state_.state.size(); }
  [[nodiscard]] std::size_t turns_at_once() const override;
  [[nodiscard]] const kind_stats* figures() const override { return &figures_; }
  [[nodiscard]] std::string name_of_type(std::string_view type) const override;

protected:
  // One message on its way through these functions.
  struct request {
    const delivery& message;
    outgoing& sent;
    const occasion& when;
    requests::options options{};
    std::string_view type{}, correlation{};
    envelope_ptr reply{};                         // the first that its turn gave
    const actor_kind::handler* handle = nullptr;  // If set, it runs in place of the kind's handler.
    std::chrono::nanoseconds prepared_for{0};     // counts as part of the turn
    bool is_dropped = false;                      // It has missed its deadline.

    request(const delivery& taken, outgoing& to, const occasion& at);
  };

  static answer of(verdict what, std::string why) { return {what, std::move(why)}; }
  static answer without_effect() { return {.why = {}, .changed = false}; }

  // --- durable_actor.cpp ---
  answer run_turn(request& asked, const actor_kind::handler& handle);
  // Returns true if the turn changed the state of an event-sourced actor otherwise than by events. Throws.
  bool run_handler(const request& asked, const actor_kind::handler& handle, raw_turn& turn);
  // Runs `work` as a turn that may change the actor's maps.
  answer with_own_turn(request& asked, const std::function<void(raw_turn&)>& work);
  answer commit(const request& asked, raw_turn& turn, bool has_changed_directly);
  void derive(raw_turn& turn);
  // Throws what the query throws.
  void run_query(raw_turn& turn, std::string_view type, bool is_watched);
  [[nodiscard]] raw_turn::parts parts_for(const topology& where, const delivery& message, outgoing& sent,
                                          const occasion& when);
  // The reply to a step may have the type of a query.
  [[nodiscard]] bool is_query_request(const request& asked) const {
    return kind_->is_query(asked.type) && !requests::is_step(name_, asked.correlation);
  }
  [[nodiscard]] bool wants_snapshot() const;
  [[nodiscard]] std::optional<trace_context> trace_of(const delivery& message) const;
  [[nodiscard]] bool exists() const noexcept {
    return state_.life == actor_life::living &&
           (state_.turn != 0 || last_event_ != 0 || !state_.state.empty());
  }

  // --- durable_actor_requests.cpp ---
  answer take_numbered(request& asked);
  answer take_keyed(request& asked);
  answer take_repeated(request& asked, recorded_reply record);
  answer take_deferred_reply(request& asked, std::string_view key);
  answer take_new(request& asked);
  answer run_before_deadline(request& asked, const actor_kind::handler& handle);
  answer drop(request& asked);
  answer without_handler(request& asked);
  // Runs `send` as a turn that leaves the state alone.
  answer only_send(request& asked, const std::function<void(raw_turn&)>& send);
  void answer_poll(raw_turn& turn);
  virtual void reply_rejected(raw_turn& turn, const std::string& why);
  [[nodiscard]] bool is_repeated(request& asked);
  [[nodiscard]] bool is_outdated_reminder(const request& asked) const;
  // Returns true for a reply to one of the actor's asks, open or not, if the kind can handle it.
  [[nodiscard]] bool is_reply_to_ask(const envelope& message) const;
  // Returns true if the ask of this reply or timeout is open, or if an operator has sent the reply back.
  [[nodiscard]] bool is_awaited(const request& asked) const;
  // Returns true if the reply has come before this timeout, and is still retried or stashed.
  [[nodiscard]] result<bool> has_earlier_reply(const request& timeout) const;

  // --- durable_actor_records.cpp ---
  [[nodiscard]] bool has_handled(const sender_number& message) const;
  void record_number(const request& asked, const sender_number& message);
  void record_reply(const request& asked, std::string_view key, recorded_reply record);
  [[nodiscard]] bool record_with_state(const request& asked, const recorded_reply& record);
  void record_deferred(const request& asked, std::string_view key, recorded_reply record);
  void record_deferred(const request& asked, const node_turn& turn);
  void move_to_entries(const std::vector<recent_replies::reply>& lines, outgoing& to, std::int64_t now);
  // Returns true if any of these keys had a record.
  bool erase_received(std::string_view digests, outgoing& to);

  // --- durable_actor_workers.cpp ---
  [[nodiscard]] remote_context context_for_workers();
  answer take_remote(const delivery& message, outgoing& sent, const occasion& when);
  answer run_remote(request& asked);
  answer play_result(request& asked);
  bool return_to_snapshot();
  void note_poison(const request& asked);
  // Returns true for an actor of a C++ worker, which migrates the state and applies the events.
  [[nodiscard]] bool is_loaded_by_worker() const {
    return state_owner() != nullptr && kind_->state_format == body_format::capnp && !kind_->is_activity();
  }
  [[nodiscard]] std::optional<turn_request> predict(const delivery& message);
  [[nodiscard]] turn_request describe(const request& asked) const;
  [[nodiscard]] bool is_answer(const request& asked) const;
  // Returns null unless workers keep the format of the state to themselves.
  [[nodiscard]] remote_turns* state_owner() const { return kind_->is_workflow ? nullptr : remote_.get(); }

  // --- durable_actor_commands.cpp ---
  [[nodiscard]] virtual const wait_checker* checker_of_waits() const { return kind_->waits.get(); }
  answer take_order(const order_text& order, const delivery& message, outgoing& sent, const occasion& when);
  // With `last_message`, it also erases the recorded replies, and the dead letters up to that message.
  answer forget(outgoing& sent, const occasion& when, bool has_asked = false,
                std::optional<sequence> last_message = {});
  answer forget_by_order(const delivery& message, outgoing& sent, const occasion& when);
  answer find_family(const request& asked);
  answer erase(request asked);
  answer end_if_unborn(outgoing& sent, const occasion& when);
  answer refresh(outgoing& sent, const occasion& when);
  answer check_waits(const order_text& order, const delivery& message, outgoing& sent, const occasion& when);
  void plan_removal(outgoing& sent, std::int64_t now, std::int64_t retention = 0);
  [[nodiscard]] timer_write no_deadline(std::string_view question) const;

  // --- durable_actor_traces.cpp ---
  void begin_erasing_traces(outgoing& sent, const occasion& when, sequence last_message);
  answer erase_traces(outgoing& sent, const occasion& when);
  answer end_erasing_traces(std::string_view id, outgoing& sent);
  [[nodiscard]] bool has_traces_to_erase() const;
  void set_traces_timer(outgoing& sent, std::int64_t due) const;
  void spare_new_letter(dead_letter& dead) const;

  // --- durable_actor_states.cpp ---
  answer put_state(const request& asked);
  answer migrate(const request& asked);
  answer republish(const request& asked);
  // Runs `work`, and keeps its entries and messages. This is no turn: it neither creates the actor nor delays its expiry.
  answer outside_of_turn(const request& asked, const std::function<void(raw_turn&)>& work);
  void derive_from(const actor_state& next, raw_turn& turn);
  void take_state(actor_state next);
  [[nodiscard]] answer cannot_start() const;
  [[nodiscard]] answer not_ready(const remote_turns::readiness& values) const;

  // --- durable_actor_live.cpp ---
  void read_output(raw_turn& turn);

  // fixed after construction
  node_context& node_;
  queue_port& port_;  // of its mailbox
  std::shared_ptr<crash_log> crashes_;
  std::shared_ptr<const actor_kind> kind_;
  kind_stats figures_;
  std::string name_;
  std::shared_ptr<const key_epochs> epochs_;

  actor_state state_;      // last_event is what the store will have with the state that was saved last
  known_senders senders_;  // these three are written among the state's questions
  known_callers callers_;
  recent_replies recent_{state_.questions};
  std::string received_;          // the digests that wait for `save_receipts`
  std::uint64_t last_event_;      // of the journal
  std::uint64_t stored_tag_ = 0;  // of the stored state, while only this one is migrated; otherwise 0
  actor_entries entries_{node_, state_.path};
  recorded_replies replies_{entries_, state_.path, &recent_};
  call_deadlines deadlines_;  // is unused if workers run the code
  forget_timer end_{node_, state_.path};
  std::shared_ptr<void> memory_;  // see `raw_turn::memory`; it may refer to the kind
  bool is_indexed_ = false;       // a turn has compared its index values since it woke
  bool was_asked_ = false;        // it has had more than orders since it woke
  bool is_listed_ = exists();     // the state that was saved last shows a living actor
  bool has_given_key_ = false;    // since `used` was saved
  bool has_run_ended_ = false;
  bool are_lines_unsaved_ = false;  // the state in the open batch lacks those of `senders_` and `recent_`
  bool recovered_ = false;
  bool changed_ = false;
  bool to_be_written_ = false;  // the state itself, whatever the journal has
  bool is_kind_removed_ = false;
  std::uint64_t kinds_version_ = UINT64_MAX;  // of the registry, when `kind_` was looked up
  std::unique_ptr<remote_turns> remote_;      // null unless workers run the code
  local_call_slot functions_;
  // The stored state of an event-sourced actor. It is kept only for workers, or while its version is not the kind's.
  std::unique_ptr<actor_state> snapshot_;
  // These attempts have a part in the open batch, and in the one that is being written.
  std::vector<std::shared_ptr<outputs::attempt_output>> unwritten_outputs_, outputs_under_way_;
};

}  // namespace posthorn

// The handler of a durable actor's mailbox. A message goes through three phases:
//
//   admit     decides what the message needs (admission.hpp).
//   compute   runs the kind's code. Code in the node answers at once. Until a worker has answered, the verdict is
//             `pending`, and no turn is begun.
//   apply     commits the effects of the turn (actor_instance.hpp), and records the request (request_records.hpp).
//
// Orders and queries need no admission: see actor_orders.hpp and actor_queries.hpp. The queue of an activity extends
// this class.
//
// Invariants
//   1. A message that is `pending` keeps its admission, until one of the events that admission.hpp lists.
//   2. A task also has messages that wait behind the first. They are parsed once. But the turns before them may record
//      their keys, so only the admission that they get when they are first in line counts.
//   3. It keeps no message that has gone back to the mailbox, where a purge or an erasure may remove it.
//
// Threads   the actor's.
#pragma once

#include "durable/handler/actor_queries.hpp"
#include "durable/handler/admission.hpp"
#include "durable/handler/call_deadlines.hpp"
#include "durable/outputs/attempt_output.hpp"

#include <list>

namespace posthorn {

class actor_handler : public message_handler {
public:
  explicit actor_handler(actor_parts parts);

  result<void> begin() override;
  void interrupt() override;
  answer take(const delivery& message, outgoing& sent, const occasion& when) override;
  answer take_death(const dead_letter& dead, outgoing& sent, const occasion& when) override;
  [[nodiscard]] letter_fate mark_letter(dead_letter& dead) const override;
  [[nodiscard]] envelope_ptr with_own_key(sequence at, const envelope_ptr& message) const override;
  [[nodiscard]] bool is_query(const envelope& message) const override {
    return handling::is_query(actor_, message);
  }
  void answer_query(const envelope_ptr& query, outgoing& sent, std::int64_t now) override {
    handling::answer_query(actor_, query, sent, now);
  }

  void save(outgoing& to, sequence used) override;
  bool save_receipts(outgoing& to, sequence used) override;
  bool store_outputs(outgoing& to, std::int64_t now) override;
  void complete_batch(outgoing& to, sequence used) override;
  void on_batch_taken() override;
  void on_batch_written() override;

  bool update_kind() override;
  [[nodiscard]] bool is_outdated() const override;
  [[nodiscard]] bool has_independent_messages() const override { return actor_.kind->is_activity(); }
  [[nodiscard]] bool accepts_offers() const override { return actor_.kind->is_workflow; }
  [[nodiscard]] remote_turns* remote() const override { return actor_.remote.get(); }
  [[nodiscard]] local_calls* functions() const override { return actor_.functions.calls.get(); }
  [[nodiscard]] bool may_sleep_at_once() const override {
    return !actor_.stored.exists() || !actor_.was_asked || actor_.is_ended_run;
  }
  [[nodiscard]] bool is_removable(std::int64_t now) const override;
  [[nodiscard]] std::size_t state_size() const override { return actor_.state.state.size(); }
  [[nodiscard]] std::size_t turns_at_once() const override;
  [[nodiscard]] const kind_stats* figures() const override { return &actor_.figures; }
  [[nodiscard]] std::string name_of_type(std::string_view type) const override {
    return actor_.name_of_type(type);
  }

protected:
  using request = handling::request;

  // Takes a message that is not an order through all phases.
  answer take_request(request& asked);
  [[nodiscard]] remote_context context_for_workers();
  virtual void reply_rejected(raw_turn& turn, const std::string& why);

  handling::actor_instance actor_;
  bool is_kind_removed_ = false;
  std::uint64_t kinds_version_ = UINT64_MAX;  // of the registry, when the kind was looked up
  // These attempts have a part in the open batch, and in the one that is being written.
  std::vector<std::shared_ptr<outputs::attempt_output>> unwritten_outputs_, outputs_under_way_;

private:
  using admission = handling::admission;
  struct waiting_request {
    envelope_ptr message;
    sequence at;
    requests::call parsed = requests::call::of(message->properties());
    std::optional<admission> admitted{};
    std::uint64_t admitted_in = 0;  // the actor's count of turns at that time
  };

  admission admit(const request& asked);
  answer serve(request& asked, admission& admitted);
  answer provide(request& asked, admission& admitted);
  answer repeat_reply(request& asked, recorded_reply record);
  answer take_deferred_reply(request& asked, std::string_view key);
  answer compute(request& asked, const actor_kind::handler* handle);
  answer drop(request& asked);
  [[nodiscard]] bool is_late_reply(const envelope& message) const;

  // These are only for code in workers.
  answer take_remote(const delivery& message, outgoing& sent, const occasion& when);
  void revoke_admission() noexcept;
  answer compute_in_worker(request& asked);
  answer apply_result(request& asked);
  [[nodiscard]] turn_request describe(const request& asked) const;
  [[nodiscard]] std::optional<turn_request> predict(const delivery& message);
  void note_poison(const request& asked);

  call_deadlines deadlines_;            // is unused if workers run the code
  std::list<waiting_request> waiting_;  // for a worker, in the order of their turns
};

}  // namespace posthorn

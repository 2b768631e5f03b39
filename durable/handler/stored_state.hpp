// Knows how the state of one actor differs from the store, and decides what the next batch writes of it.
//
// Invariants
//   1. The stored state and the stored events after its `last_event` lead to the state of the last saved turn.
//   2. Only events may change the state without `mark_changed`, or without a turn that demands a write.
//   3. A sequence that has given an idempotency key is stored as used, with or without a state.
//
// Threads   the actor's.
#pragma once

#include "broker/queues/writing/outgoing.hpp"
#include "durable/kinds/actor_kind.hpp"
#include "persist/tables/actor_records.hpp"

namespace posthorn::handling {

class stored_state {
public:
  // Both outlive it.
  stored_state(actor_state& state, const std::shared_ptr<const actor_kind>& kind)
      : state_{state}, kind_{kind} {}

  [[nodiscard]] bool exists() const noexcept {
    return state_.life == actor_life::living &&
           (state_.turn != 0 || last_event_ != 0 || !state_.state.empty());
  }
  [[nodiscard]] bool is_forgotten() const noexcept { return state_.life == actor_life::forgotten; }
  [[nodiscard]] bool is_recovered() const noexcept { return is_recovered_; }
  // Returns true for an actor of a C++ worker, which migrates the state and applies the events.
  [[nodiscard]] bool is_loaded_by_worker() const {
    return is_in_workers() && !kind_->is_workflow && kind_->state_format == body_format::capnp;
  }
  [[nodiscard]] std::uint64_t last_event() const noexcept { return last_event_; }
  // Returns the tag of the stored state while it is migrated only in memory, and otherwise 0.
  [[nodiscard]] std::uint64_t unmigrated_tag() const noexcept { return unmigrated_tag_; }
  [[nodiscard]] bool must_write() const noexcept { return must_write_; }
  // Returns true if the next `save` writes the state itself.
  [[nodiscard]] bool wants_snapshot() const;

  // These two recover the state when the actor wakes. After an error, they may be repeated.
  [[nodiscard]] result<void> migrate(const std::string& name);
  [[nodiscard]] result<void> replay(const node_context& node, const std::string& name, bool is_new);
  // An actor that cannot recover its state needs this before it is forgotten.
  [[nodiscard]] result<void> find_last_event(const node_context& node, const std::string& name);

  // The next `save` writes the state, whatever the journal has.
  void mark_changed() noexcept { is_changed_ = must_write_ = true; }
  void on_key_given() noexcept { has_given_key_ = true; }
  // The turn's events end with `last_event`. It takes the bytes of `next`.
  void on_turn(std::optional<std::vector<std::byte>>& next, std::uint64_t last_event,
               bool has_changed_directly);
  void replace(actor_state next);
  void forget(atomic_writes& to);

  // Call this before a worker's result changes the state.
  void keep_snapshot();
  // Takes the events after the snapshot out of the state. Returns false if it has none.
  bool return_to_snapshot();
  // Exchanges the bytes and their format.
  void swap_contents(actor_state& other) noexcept;

  // Returns the state that it has put into `to`, or null. `lacks_events`: a worker has not applied them all yet.
  actor_state* save(atomic_writes& to, sequence used, bool lacks_events);
  void complete_batch(atomic_writes& to, sequence used);

private:
  [[nodiscard]] bool is_in_workers() const noexcept { return kind_->make_remote != nullptr; }

  actor_state& state_;  // Its `last_event` is what the store will have with the state that was saved last.
  const std::shared_ptr<const actor_kind>& kind_;
  std::uint64_t last_event_ = state_.last_event;  // of the journal
  std::uint64_t unmigrated_tag_ = 0;
  // The stored state of an event-sourced actor. It is kept only for workers, or while its version is not the kind's.
  std::unique_ptr<actor_state> snapshot_;
  bool is_listed_ = exists();   // The state that was saved last shows a living actor.
  bool has_given_key_ = false;  // since `used` was saved
  bool is_recovered_ = false, is_changed_ = false, must_write_ = false;
};

}  // namespace posthorn::handling

#include "durable/handler/stored_state.hpp"

#include "durable/encoding/message_tree.hpp"
#include "durable/state/actor_line.hpp"
#include "durable/state/history.hpp"
#include "durable/state/state_loading.hpp"

namespace posthorn::handling {

result<void> stored_state::migrate(const std::string& name) {
  const auto stored_version = state_.schema_version;
  if (!is_in_workers()) {
    if (stored_version < kind_->schema_version && unmigrated_tag_ == 0) unmigrated_tag_ = tag_of(state_);
    if (kind_->journal.on() && stored_version != kind_->schema_version)
      snapshot_ = std::make_unique<actor_state>(state_);
  }
  auto migrated = is_loaded_by_worker() ? result<void>{} : migrate_state(*kind_, name, state_);
  must_write_ = must_write_ || state_.schema_version != stored_version;
  if (!migrated || state_.state.empty() || kind_->state_format == body_format::json) return migrated;
  // A turn could not read it, and its message would go to the dead letters for that.
  if (const auto checked = check_tree(state_.state); !checked) {
    return refused("the state of actor '" + name + "' " + checked.error().text +
                   "; its messages are kept, and nothing was changed");
  }
  return {};
}

result<void> stored_state::replay(const node_context& node, const std::string& name, bool is_new) {
  const auto last = is_new                  ? result<std::uint64_t>{0U}
                    : is_loaded_by_worker() ? last_event_of(node, name, state_.last_event)
                                            : replay_events(node, *kind_, name, state_);
  if (!last) return last.error();
  last_event_ = *last;
  is_recovered_ = true;
  return {};
}

result<void> stored_state::find_last_event(const node_context& node, const std::string& name) {
  if (is_recovered_) return {};
  const auto last = last_event_of(node, name, last_event_);
  if (!last) return last.error();
  last_event_ = *last;
  return {};
}

void stored_state::on_turn(std::optional<std::vector<std::byte>>& next, std::uint64_t last_event,
                           bool has_changed_directly) {
  expects(last_event >= last_event_, "the numbers of events only grow");
  // The store has to show that the actor exists.
  const bool is_first = state_.life != actor_life::living || (state_.turn == 0 && last_event == 0);
  must_write_ = must_write_ || is_first || has_changed_directly ||
                (!kind_->journal.on() && next && *next != state_.state);
  is_changed_ = true;
  state_.life = actor_life::living;
  ++state_.turn;
  last_event_ = last_event;
  if (next) state_.state = std::move(*next);
}

void stored_state::replace(actor_state next) {
  swap_contents(next);
  is_changed_ = must_write_ = is_recovered_ = true;
}

// The numbers of turns and events go on, because the same batch may contain turns of a fresh actor.
void stored_state::forget(atomic_writes& to) {
  if (last_event_ != 0) to.prune_events.emplace_back(state_.path, last_event_);
  state_.state = {};
  state_.questions.clear();
  state_.life = actor_life::forgotten;
  ++state_.turn;
  is_changed_ = must_write_ = is_recovered_ = true;
}

void stored_state::keep_snapshot() {
  if (kind_->journal.on() && !snapshot_) snapshot_ = std::make_unique<actor_state>(state_);
}

bool stored_state::return_to_snapshot() {
  if (!snapshot_ || state_.last_event == last_event_) return false;
  auto stored = *snapshot_;
  swap_contents(stored);
  return true;
}

void stored_state::swap_contents(actor_state& other) noexcept {
  state_.state.swap(other.state);
  std::swap(state_.schema_version, other.schema_version);
  std::swap(state_.type, other.type);
}

bool stored_state::wants_snapshot() const {
  // An unchanged state up to this size is written anyway. That touches one page, as the record of the mailbox
  // would, and keeps the actor's count of turns exact.
  constexpr std::size_t rewritten_size_max = 1024;
  if (!kind_->journal.on()) {
    return must_write_ || state_.state.size() <= rewritten_size_max ||
           state_.schema_version != kind_->schema_version || state_.type != kind_->state_type;
  }
  const auto every = kind_->journal.snapshot_every;
  return must_write_ || (every != 0 && last_event_ - state_.last_event >= every);
}

actor_state* stored_state::save(atomic_writes& to, sequence used, bool lacks_events) {
  if (!std::exchange(is_changed_, false)) return nullptr;
  state_.used = used;
  has_given_key_ = false;
  const bool is_snapshot = wants_snapshot();
  const auto version = is_in_workers() ? state_.schema_version : kind_->schema_version;
  // An older program must not apply these events, so the stored state gets their version.
  const bool is_new_version = snapshot_ && !to.events.empty() && snapshot_->schema_version != version;
  if (!is_snapshot && !is_new_version) {
    if (to.uses.empty() || to.uses.back().path != state_.path)
      to.uses.push_back({state_.path, state_.mailbox, {}});
    to.uses.back().used = used;
    return nullptr;
  }
  must_write_ = false;
  unmigrated_tag_ = 0;
  state_.schema_version = version;
  if (!is_loaded_by_worker() || state_.state.empty()) state_.type = kind_->state_type;
  if (is_snapshot && state_.last_event != last_event_ && !lacks_events) {
    if (!kind_->journal.keep_events) to.prune_events.emplace_back(state_.path, last_event_);
    state_.last_event = last_event_;
  }
  // When one batch has several turns, the state after the last one counts.
  if (to.states.empty() || to.states.back().now.path != state_.path)
    to.states.emplace_back().is_update = is_listed_;
  is_listed_ = exists();
  auto& saved = to.states.back().now = state_;
  if (!is_snapshot) {
    saved.state = snapshot_->state;
    snapshot_->schema_version = version;
  }
  if (is_snapshot || !is_in_workers()) snapshot_.reset();
  return &saved;
}

// A turn that is rejected saves no state. The next message must not get its sequence and its key after the actor has slept.
void stored_state::complete_batch(atomic_writes& to, sequence used) {
  if (!std::exchange(has_given_key_, false) || used <= state_.used) return;
  state_.used = used;
  to.uses.push_back({state_.path, state_.mailbox, used});
}

}  // namespace posthorn::handling

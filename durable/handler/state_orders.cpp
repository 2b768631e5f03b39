// The orders that import, migrate, republish and index the state of an actor. They pass its mailbox.
#include "durable/handler/actor_orders.hpp"

#include "base/readable_text.hpp"
#include "base/type_trailer.hpp"
#include "broker/node_context.hpp"
#include "durable/state/actor_line.hpp"
#include "durable/state/reminder_marks.hpp"
#include "durable/state/state_change.hpp"
#include "durable/state/state_loading.hpp"
#include "durable/turns/derived_data.hpp"
#include "durable/turns/run_indexing.hpp"
#include "persist/lmdb/keys.hpp"

#include <array>
#include <utility>

namespace posthorn::handling {

namespace {

typed_message message_of_line(const actor_line::message& given) {
  return {given.type, as_key(given.body), given.format};
}

// The entries know the reminders that are not in the store yet, and the store knows those of older versions.
void cancel_all_reminders(raw_turn& turn) {
  const auto& in = turn.context();
  const auto stored = in.node.store.timers_of(in.path, SIZE_MAX);
  if (!stored) throw turn_error{stored.error().text};
  for (const auto& one : *stored) {
    if (is_reminder_of_code(one, in.mailbox)) turn.cancel_reminder(one.name);
  }
  for (const auto& mark : in.entries->page({reminder_marks::entry_tag}, {}, SIZE_MAX))
    turn.cancel_reminder(mark.key.substr(1));
}

void replace_maps_and_reminders(const actor_line& line, raw_turn& turn) {
  if (line.maps) {
    if (turn.exists()) turn.context().entries->erase_prefix({actor_entry::map_tag});
    for (const auto& one : *line.maps) turn.map_put(one.map, one.key, {{}, as_key(one.value)});
  }
  if (!line.reminders) return;
  if (turn.exists()) cancel_all_reminders(turn);
  for (const auto& one : *line.reminders) {
    const auto message = message_of_line(one.what);
    one.cron.empty() ? turn.remind_at_raw(one.name, one.at, message, std::chrono::milliseconds{one.every})
                     : turn.schedule_raw(one.name, one.cron, message);
  }
}

// It changes the candidate only once, although a command comes again after it has waited for its worker.
void keep_stored_types(state_change& change, std::string_view stored) {
  const auto trailer = as_key(stored.substr(without_type_trailer(stored).size()));
  if (!std::exchange(change.line.keeps_types, false) || trailer.empty()) return;
  auto next = *change.candidate;
  next.state.insert(next.state.end(), trailer.begin(), trailer.end());
  change.candidate = std::make_shared<const actor_state>(std::move(next));
}

void check_ignored_fields(const std::vector<std::string>& fields) {
  if (fields.empty()) return;
  std::string names;
  for (const auto& one : fields) names += (names.empty() ? "" : ", ") + in_quotes(one);
  throw turn_error{"the kind's code would ignore " + names + ": correct the line, or allow unknown fields"};
}

class state_order {
public:
  state_order(actor_instance& actor, const request& asked) : actor_{actor}, asked_{asked} {}

  answer put() {
    using outcome = state_change::outcome;
    expects(asked_.when.change != nullptr, "the command has its change");
    auto& change = *asked_.when.change;
    const auto& line = change.line;
    if (actor_.stored.exists())
      change.former_tag = tag_text(unmigrated_tag() != 0 ? unmigrated_tag() : tag_of(state_));
    if (line.if_tag && (!actor_.stored.exists() || *line.if_tag != change.former_tag)) {
      change.how = outcome::conflict;
      return rejected(actor_.stored.exists() ? "its state has changed since it was read"
                                             : "it does not exist");
    }
    if (actor_.stored.exists() && !line.if_tag && !change.may_replace) {
      change.how = outcome::skipped;
      return without_effect();
    }
    // The state may be the one that was read, or one in the kind's version.
    if (line.if_tag && !line.version && kind_->reads_only_json() && !state_.state.empty() &&
        state_.schema_version != kind_->schema_version)
      return failed("its stored state has the version " + std::to_string(state_.schema_version) +
                    ", which is not the kind's: say which 'version' the new state has");
    if (kind_->reads_only_json()) keep_stored_types(change, as_text(state_.state));
    auto next = *change.candidate;
    if (worker_ != nullptr) {
      if (const auto checked = worker_->prepare_check(change.candidate);
          checked.is != readiness::state::ready)
        return not_ready(checked);
    } else if (const auto migrated = migrate_state(*kind_, actor_.name, next); !migrated) {
      return failed(migrated.error().text);
    } else {
      next.schema_version = kind_->schema_version;
      next.type = kind_->state_type;
    }
    auto out = actor_.outside_of_turn(asked_, [&](raw_turn& turn) {
      if (worker_ != nullptr && !change.allows_unknown_fields)
        check_ignored_fields(worker_->ignored_fields());
      if (worker_ != nullptr && !next.state.empty()) next = worker_->prepared_state();
      replace_maps_and_reminders(line, turn);
      derive_from(next, turn);
      if (change.is_dry_run) return turn.reject("it is a dry run");
      for (const auto& one : line.messages) turn.post_raw(actor_.name, message_of_line(one), {});
    });
    if (out.what == verdict::failed) return out;
    change.how = actor_.stored.exists() ? outcome::replaced : outcome::created;
    change.tag = tag_text(tag_of(next));
    if (out.what != verdict::done) return out;
    take_state(std::move(next));
    state_.life = actor_life::living;
    ++state_.turn;
    actor_.end.on_turn(asked_.sent.writes, asked_.when.now, kind_->forget_after);
    // The messages that the former state has held up get their turns now.
    out.unstash = out.retries_unknown = true;
    return out;
  }

  // An actor in the node has migrated its state in memory when it woke.
  answer migrate() {
    if (!actor_.stored.exists()) return without_effect();
    if (!actor_.stored.is_recovered()) return cannot_start();
    if (worker_ != nullptr ? state_.schema_version >= kind_->schema_version : unmigrated_tag() == 0)
      return without_effect();
    if (auto waiting = wait_for_indexes()) return std::move(*waiting);
    actor_state next{.path = {},
                     .schema_version = kind_->schema_version,
                     .state = state_.state,
                     .type = kind_->state_type};
    auto out = actor_.outside_of_turn(asked_, [&](raw_turn& turn) {
      if (worker_ != nullptr) next = worker_->prepared_state();
      if (next.schema_version < kind_->schema_version)
        throw turn_error{"its worker has not migrated the state"};
      derive_from(next, turn);
    });
    if (out.what == verdict::done) take_state(std::move(next));
    return out;
  }

  // JSON is sent as it is stored. Only a worker can make a state in Cap'n Proto fit the current schema.
  answer republish() {
    if (!actor_.stored.exists()) return without_effect();
    if (!actor_.stored.is_recovered()) return cannot_start();
    const bool needs_worker = actor_.stored.is_loaded_by_worker() &&
                              (lacks_events() || (!state_.state.empty() && state_.type != kind_->state_type));
    if (auto waiting = needs_worker ? wait_for_indexes() : std::nullopt) return std::move(*waiting);
    return actor_.outside_of_turn(asked_, [&](raw_turn& turn) {
      const auto loaded = needs_worker ? worker_->prepared_state() : actor_state{};
      const auto& from = needs_worker ? loaded : state_;
      publish_change(*kind_, from.state, actor_.remote ? from.schema_version : kind_->schema_version, turn);
    });
  }

  answer refresh() {
    auto out = write_indexes();
    if (out.what != verdict::failed || out.is_postponed || kind_->is_workflow) return out;
    // Its entries may be wrong by now, so searches must omit it. The reason still makes the command fail.
    entries_.discard_turn();
    for (const char tag : {actor_entry::index_tag, actor_entry::row_tag}) {
      for (auto& one : entries_.page({tag}, {}, SIZE_MAX)) entries_.set(std::move(one.key), std::nullopt);
    }
    entries_.commit_turn(asked_.sent.writes);
    actor_.is_indexed = false;
    return {.why = std::move(out.why), .changed = !asked_.sent.empty()};
  }

private:
  using readiness = remote_actor::readiness;

  answer write_indexes() {
    if (!actor_.stored.is_recovered()) return cannot_start();
    const bool needs_values = worker_ == nullptr || (!actor_.is_indexed && !kind_->indexes.empty());
    if (actor_.remote && needs_values) {
      // After a rollback, no worker would ever answer.
      if ((!state_.state.empty() || lacks_events()) && state_.schema_version > kind_->schema_version)
        return failed(actor_.port.described + " has a state of version " +
                      std::to_string(state_.schema_version) + ", which is newer than its kind");
      if (auto waiting = wait_for_indexes()) return std::move(*waiting);
    }
    try {
      erase_former_indexes(*kind_, entries_);
      if (needs_values) update_indexes(*kind_, state_.state, entries_, worker_);
      if (kind_->is_workflow) update_run_index(facts_of_run(state_.state), entries_);
    } catch (const std::exception& e) {
      return failed(actor_.port.described + ": " + e.what());
    }
    entries_.commit_turn(asked_.sent.writes);
    if (kind_->forget_after.count() != 0 && !actor_.end.is_set(asked_.when.now))
      actor_.end.on_turn(asked_.sent.writes, asked_.when.now, kind_->forget_after);
    return asked_.sent.empty() ? without_effect() : answer{};
  }

  [[nodiscard]] answer cannot_start() const {
    const auto known = actor_.node.problems.find(std::array{problem_kind::unable}, actor_.port.path);
    return failed(known ? known->reason : actor_.port.described + " cannot start: see `posthorn status`");
  }

  [[nodiscard]] answer not_ready(const readiness& values) const {
    return {.what = values.is == readiness::state::pending ? verdict::pending : verdict::failed,
            .why = actor_.port.described + ": " + values.why,
            .is_postponed = values.is_temporary};
  }

  // Returns nullopt if the actor has no worker, or if that has computed the index values.
  std::optional<answer> wait_for_indexes() {
    const auto values = worker_ != nullptr ? worker_->prepare_indexes() : readiness{};
    return values.is == readiness::state::ready ? std::nullopt : std::optional{not_ready(values)};
  }

  [[nodiscard]] bool lacks_events() const { return worker_ != nullptr && worker_->lacks_events(); }
  [[nodiscard]] std::uint64_t unmigrated_tag() const { return actor_.stored.unmigrated_tag(); }

  // Throws `turn_error`.
  void derive_from(const actor_state& next, raw_turn& turn) {
    if (!next.state.empty()) turn.set_state_bytes(next.state);
    update_indexes(*kind_, next.state, entries_, worker_);
    publish_change(*kind_, next.state, next.schema_version, turn);
  }

  void take_state(actor_state next) {
    actor_.stored.replace(std::move(next));
    actor_.memory.reset();
    if (worker_ != nullptr) worker_->on_state_replaced();
    actor_.is_indexed = true;
  }

  actor_instance& actor_;
  const request& asked_;
  const std::shared_ptr<const actor_kind>& kind_ = actor_.kind;
  actor_state& state_ = actor_.state;
  actor_entries& entries_ = actor_.entries;
  remote_actor* const worker_ = actor_.worker;
};

}  // namespace

answer take_state_order(actor_instance& actor, order_text::verb what, const request& asked) {
  state_order order{actor, asked};
  if (what == order_text::verb::refresh) return order.refresh();
  if (what == order_text::verb::put) return order.put();
  return what == order_text::verb::migrate ? order.migrate() : order.republish();
}

}  // namespace posthorn::handling

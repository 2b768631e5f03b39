// The part of a durable actor that imports, migrates and republishes its state. These commands pass its mailbox.
#include "base/exception_text.hpp"
#include "base/readable_text.hpp"
#include "base/type_trailer.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/vhost.hpp"
#include "durable/handler/actor_handler.hpp"
#include "durable/state/actor_line.hpp"
#include "durable/state/reminder_marks.hpp"
#include "durable/state/state_change.hpp"
#include "durable/state/state_loading.hpp"
#include "durable/turns/derived_data.hpp"
#include "persist/lmdb/keys.hpp"

#include <array>
#include <utility>

namespace posthorn {

namespace {

constexpr auto worker_is_ready = remote_turns::readiness::state::ready;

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

}  // namespace

message_handler::answer actor_handler::cannot_start() const {
  const auto known = node_.problems.find(std::array{problem_kind::unable}, port_.path);
  return of(verdict::failed,
            known ? known->reason : port_.described + " cannot start: see `posthorn status`");
}

message_handler::answer actor_handler::not_ready(const remote_turns::readiness& values) const {
  return {.what = values.is == remote_turns::readiness::state::pending ? verdict::pending : verdict::failed,
          .why = port_.described + ": " + values.why,
          .is_postponed = values.is_temporary};
}

message_handler::answer actor_handler::outside_of_turn(const request& asked,
                                                       const std::function<void(raw_turn&)>& work) {
  const auto vhost = node_.actors_vhost.lock();
  if (!vhost) return {.what = verdict::failed, .why = "the node is stopping", .is_postponed = true};
  const auto where = vhost->snapshot();
  node_turn turn{parts_for(*where, asked.message, asked.sent, asked.when)};
  try {
    work(turn);
  } catch (const std::exception& e) {
    return of(verdict::failed, exception_text(e));
  }
  if (const auto checked = check(asked.sent.writes); !checked)
    return of(verdict::failed, checked.error().text);
  if (turn.rejected()) return of(verdict::rejected, *turn.rejected());
  entries_.commit_turn(asked.sent.writes);
  return {};
}

// Throws `turn_error`.
void actor_handler::derive_from(const actor_state& next, raw_turn& turn) {
  if (!next.state.empty()) turn.set_state_bytes(next.state);
  update_indexes(*kind_, next.state, entries_, state_owner());
  publish_change(*kind_, next.state, next.schema_version, turn);
}

void actor_handler::take_state(actor_state next) {
  state_.state = std::move(next.state);
  state_.schema_version = next.schema_version;
  state_.type = next.type;
  memory_.reset();
  if (remote_) remote_->on_state_replaced();
  changed_ = to_be_written_ = recovered_ = is_indexed_ = true;
}

message_handler::answer actor_handler::put_state(const request& asked) {
  using outcome = state_change::outcome;
  expects(asked.when.change != nullptr, "the command has its change");
  auto& change = *asked.when.change;
  const auto& line = change.line;
  if (exists()) change.former_tag = tag_text(stored_tag_ != 0 ? stored_tag_ : tag_of(state_));
  if (line.if_tag && (!exists() || *line.if_tag != change.former_tag)) {
    change.how = outcome::conflict;
    return of(verdict::rejected, exists() ? "its state has changed since it was read" : "it does not exist");
  }
  if (exists() && !line.if_tag && !change.may_replace) {
    change.how = outcome::skipped;
    return without_effect();
  }
  // The state may be the one that was read, or one in the kind's version.
  if (line.if_tag && !line.version && kind_->reads_only_json() && !state_.state.empty() &&
      state_.schema_version != kind_->schema_version)
    return of(verdict::failed, "its stored state has the version " + std::to_string(state_.schema_version) +
                                   ", which is not the kind's: say which 'version' the new state has");
  if (kind_->reads_only_json()) keep_stored_types(change, as_text(state_.state));
  auto next = *change.candidate;
  if (remote_) {
    if (const auto checked = remote_->prepare_check(change.candidate); checked.is != worker_is_ready)
      return not_ready(checked);
  } else if (const auto migrated = migrate_state(*kind_, name_, next); !migrated) {
    return of(verdict::failed, migrated.error().text);
  } else {
    next.schema_version = kind_->schema_version;
    next.type = kind_->state_type;
  }
  auto out = outside_of_turn(asked, [&](raw_turn& turn) {
    if (remote_ && !change.allows_unknown_fields) check_ignored_fields(remote_->ignored_fields());
    if (remote_ && !next.state.empty()) next = remote_->prepared_state();
    replace_maps_and_reminders(line, turn);
    derive_from(next, turn);
    if (change.is_dry_run) return turn.reject("it is a dry run");
    for (const auto& one : line.messages) turn.post_raw(name_, message_of_line(one), {});
  });
  if (out.what == verdict::failed) return out;
  change.how = exists() ? outcome::replaced : outcome::created;
  change.tag = tag_text(tag_of(next));
  if (out.what != verdict::done) return out;
  take_state(std::move(next));
  state_.life = actor_life::living;
  ++state_.turn;
  end_.on_turn(asked.sent.writes, asked.when.now, kind_->forget_after);
  // The messages that the former state has held up get their turns now.
  out.unstash = out.retries_unknown = true;
  return out;
}

// An actor in the node has migrated its state in memory when it woke.
message_handler::answer actor_handler::migrate(const request& asked) {
  if (!exists()) return without_effect();
  if (!recovered_) return cannot_start();
  if (remote_ ? state_.schema_version >= kind_->schema_version : stored_tag_ == 0) return without_effect();
  if (const auto values = remote_ ? remote_->prepare_indexes() : remote_turns::readiness{};
      values.is != worker_is_ready)
    return not_ready(values);
  actor_state next{
      .path = {}, .schema_version = kind_->schema_version, .state = state_.state, .type = kind_->state_type};
  auto out = outside_of_turn(asked, [&](raw_turn& turn) {
    if (remote_) next = remote_->prepared_state();
    if (next.schema_version < kind_->schema_version)
      throw turn_error{"its worker has not migrated the state"};
    derive_from(next, turn);
  });
  if (out.what == verdict::done) take_state(std::move(next));
  return out;
}

// JSON is sent as it is stored. Only a worker can make a state in Cap'n Proto fit the current schema.
message_handler::answer actor_handler::republish(const request& asked) {
  if (!exists()) return without_effect();
  if (!recovered_) return cannot_start();
  const bool needs_worker =
      is_loaded_by_worker() &&
      (remote_->lacks_events() || (!state_.state.empty() && state_.type != kind_->state_type));
  if (const auto values = needs_worker ? remote_->prepare_indexes() : remote_turns::readiness{};
      values.is != worker_is_ready)
    return not_ready(values);
  return outside_of_turn(asked, [&](raw_turn& turn) {
    const auto loaded = needs_worker ? remote_->prepared_state() : actor_state{};
    const auto& from = needs_worker ? loaded : state_;
    publish_change(*kind_, from.state, remote_ ? from.schema_version : kind_->schema_version, turn);
  });
}

}  // namespace posthorn

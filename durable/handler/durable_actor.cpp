#include "durable/handler/durable_actor.hpp"

#include "base/exception_text.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/queues/vhost.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/encoding/message_tree.hpp"
#include "durable/handler/actor_handler.hpp"
#include "durable/kinds/crash_log.hpp"
#include "durable/kinds/kind_table.hpp"
#include "durable/kinds/node_parts.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/state/actor_line.hpp"
#include "durable/state/history.hpp"
#include "durable/state/reminder_marks.hpp"
#include "durable/state/state_loading.hpp"
#include "durable/turns/derived_data.hpp"
#include "durable/turns/run_indexing.hpp"
#include "durable/turns/turn_span.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>
#include <exception>

namespace posthorn {

namespace {

// An unchanged state up to this size is written anyway. That touches one page, as the record of the mailbox
// would, and keeps the actor's count of turns exact.
constexpr std::size_t rewritten_size_max = 1024;

// Only the node sends these. Whoever may write to an exchange or a router must not read outputs by way of it.
bool is_watch(const envelope& message, std::string_view actor) {
  return !message.persistent() &&
         correlation_id_of(message.properties()).value_or("").starts_with(requests::watch_prefix) &&
         message.exchange().empty() && message.routing_key() == actor;
}

// Lets others see which message has its turn.
class turn_mark {
public:
  turn_mark(queue_port& port, const std::string* type_name) : port_{port} {
    port_.in_turn.store(type_name, std::memory_order_relaxed);
  }
  ~turn_mark() { port_.in_turn.store(nullptr, std::memory_order_relaxed); }
  turn_mark(const turn_mark&) = delete;
  turn_mark& operator=(const turn_mark&) = delete;

private:
  queue_port& port_;
};

}  // namespace

actor_handler::actor_handler(actor_parts parts)
    : node_{parts.node},
      port_{parts.port},
      crashes_{crash_log_of(node_)},
      kind_{std::move(parts.kind)},
      figures_{parts.figures},
      name_{port_.origin->name},
      epochs_{std::move(parts.epochs)},
      state_{std::move(parts.state)},
      senders_{state_.questions},
      callers_{state_.questions},
      last_event_{state_.last_event},
      functions_{port_, std::move(parts.threads)} {
  if (kind_->make_remote != nullptr) remote_ = kind_->make_remote(context_for_workers());
}

result<void> actor_handler::begin() {
  if (state_.schema_version > kind_->schema_version && state_.life == actor_life::living && !remote_) {
    kinds_of(node_).report_newer_state(port_.group, kind_->name, state_.schema_version);
    return refused("the state of actor '" + name_ + "' was written by version " +
                   std::to_string(state_.schema_version) + " of its schema; this program knows " +
                   std::to_string(kind_->schema_version) + ": start a newer program");
  }
  if (!recovered_) {
    const auto stored_version = state_.schema_version;
    if (stored_version < kind_->schema_version && !remote_ && stored_tag_ == 0) stored_tag_ = tag_of(state_);
    if (kind_->journal.on() && !remote_ && stored_version != kind_->schema_version)
      snapshot_ = std::make_unique<actor_state>(state_);
    auto migrated = is_loaded_by_worker() ? result<void>{} : migrate_state(*kind_, name_, state_);
    to_be_written_ = to_be_written_ || state_.schema_version != stored_version;
    if (!migrated) return migrated;
    // A turn could not read it, and its message would go to the dead letters for that.
    if (const auto checked = state_.state.empty() || kind_->state_format == body_format::json
                                 ? result<void>{}
                                 : check_tree(state_.state);
        !checked) {
      return refused("the state of actor '" + name_ + "' " + checked.error().text +
                     "; its messages are kept, and nothing was changed");
    }
    const bool is_new = port_.is_new.exchange(false);
    if (is_new) entries_.mark_empty();
    has_run_ended_ = kind_->is_workflow && has_run_ended(state_.state);
    const auto last = is_new                  ? result<std::uint64_t>{0U}
                      : is_loaded_by_worker() ? last_event_of(node_, name_, state_.last_event)
                                              : replay_events(node_, *kind_, name_, state_);
    if (!last) return last.error();
    last_event_ = *last;
    if (remote_ && last_event_ != state_.last_event) remote_->expect_events(last_event_);
    recovered_ = true;
  }
  return {};
}

message_handler::answer actor_handler::take(const delivery& message, outgoing& sent, const occasion& when) {
  entries_.discard_turn();
  if (remote_) [[unlikely]]
    return take_remote(message, sent, when);
  const auto order = order_text::in(*message.message);
  was_asked_ = was_asked_ || !order;
  request asked{message, sent, when};
  auto out = order ? take_order(*order, message, sent, when) : take_numbered(asked);
  if (functions_.calls) [[unlikely]]
    functions_.calls->on_taken(out);
  return out;
}

message_handler::answer actor_handler::run_turn(request& asked, const actor_kind::handler& handle) {
  const auto& message = asked.message;
  topology_ptr own;
  auto& where = asked.when.where != nullptr ? *asked.when.where : own;
  if (const auto vhost = where ? nullptr : node_.actors_vhost.lock()) where = vhost->snapshot();
  if (!where) return of(verdict::failed, "the node is stopping");
  const auto trace = trace_of(message);
  auto when = asked.when;
  auto parts = parts_for(*where, message, asked.sent, when);
  parts.trace = trace ? &*trace : nullptr;
  // The steps of a run stay in the trace of its start, also after a signal from another trace.
  const auto of_run = kind_->is_workflow ? trace_of_run(state_.state) : std::nullopt;
  if (of_run && (!trace || trace->trace_id() != of_run->trace_id())) parts.trace = &*of_run;
  parts.key = asked.options.key;
  node_turn turn{parts};
  turn.reply_directly(recent_);
  const auto named = kind_->type_names.find(asked.type);
  const auto* type_name = named != kind_->type_names.end() ? &named->second : nullptr;
  const auto span_name = trace ? name_of_type(asked.type) : std::string{};
  turn_span span{node_, trace, *message.message, name_, kind_->name, span_name};
  if (asked.prepared_for.count() != 0) span.began_earlier(asked.prepared_for);
  const crash_log::handling handling{crashes_->file_for_signals(),
                                     port_.described,
                                     type_name != nullptr ? std::string_view{*type_name} : asked.type,
                                     *message.message,
                                     message.at,
                                     crashes_->find_key(node_.store.keys())};
  const auto ended = [this, &span, &turn](answer out) {
    has_given_key_ = has_given_key_ || turn.has_given_key();
    if (!out.why.empty()) span.failed(out.why);
    if ((out.what == verdict::failed || out.what == verdict::rejected) && turn.reply_to())
      turn.note_failed_attempt(turn.correlation_id().value_or(""), turn.attempts() + 1, out.why);
    return out;
  };
  const auto crash = crashes_->find_poison(handling, message.attempts);
  if (crash && kind_->is_workflow && !remote_) [[unlikely]] {
    // The message may be a timer or a result, which the run needs when its code is fixed.
    when.crash = *crash;
    crashes_->note_stopped(handling);
  } else if (crash) [[unlikely]] {
    crashes_->note_dead_lettered(handling, state_.path,
                                 port_.rules()->makes_dead_letter_queue ? kind_->dead_letter_queue() : "");
    return ended(of(verdict::rejected, *crash));
  }
  bool has_changed_directly = false;
  try {
    // A new release frees the kind of a worker, perhaps while another thread reads the name.
    const turn_mark mark{port_, kind_->served ? nullptr : type_name};
    const message_in_progress in_case_of_crash{handling};
    has_changed_directly = run_handler(asked, handle, turn);
    // A worker checks its own handlers.
    if (turn.forgets() && !remote_ && !kind_->is_workflow && !is_internal_actor(name_))
      turn.check_writes_after_forget();
  } catch (const unreadable_message& e) {
    return ended(of(verdict::rejected, e.what()));
  } catch (const permanent_failure& e) {
    return ended(of(verdict::rejected, e.what()));
  } catch (const turn_postponed& e) {
    span.discard();
    return {.what = verdict::failed, .why = e.what(), .is_postponed = true};
  } catch (const run_stopped& e) {
    return ended({.what = verdict::unknown, .why = e.what(), .problem = problem_kind::workflow_stopped});
  } catch (const std::exception& e) {
    return ended({.what = verdict::failed,
                  .why = exception_text(e),
                  .retry_delay = retryable_failure::delay_of(e),
                  .thrown = kind_->served ? nullptr : &typeid(e)});
  } catch (...) {
    return ended(of(verdict::failed,
                    current_exception_text("a handler threw an exception that is not a std::exception")));
  }
  if (turn.waits() != turn_wait::none) [[unlikely]] {
    span.discard();
    return {.what = turn.waits() == turn_wait::parked ? verdict::parked : verdict::pending,
            .why = {},
            .changed = false};
  }
  crashes_->note_handled(handling);
  asked.reply = turn.first_reply();
  auto out = ended(commit(asked, turn, has_changed_directly));
  if (!turn.deferred_replies().empty() && (out.what == verdict::done || out.what == verdict::stashed)) {
    record_deferred(asked, turn);
    out.changed = true;
  }
  if (out.what != verdict::done) return out;
  out.retries_unknown = turn.retries_stopped();
  if (out.retries_unknown) crashes_->note_resumed(port_.described);
  for (const auto event : turn.run_events()) figures_.on_run(event);
  return out;
}

message_handler::answer actor_handler::with_own_turn(request& asked,
                                                     const std::function<void(raw_turn&)>& work) {
  const auto vhost = node_.actors_vhost.lock();
  if (!vhost) return of(verdict::failed, "the node is stopping");
  const auto where = vhost->snapshot();
  node_turn turn{parts_for(*where, asked.message, asked.sent, asked.when)};
  try {
    work(turn);
  } catch (const permanent_failure& e) {
    return of(verdict::rejected, e.what());
  } catch (const turn_postponed& e) {
    return {.what = verdict::failed, .why = e.what(), .is_postponed = true};
  } catch (const std::exception& e) {
    return of(verdict::failed, exception_text(e));
  }
  auto out = commit(asked, turn, /*has_changed_directly=*/false);
  if (out.what != verdict::done) return out;
  for (const auto event : turn.run_events()) figures_.on_run(event);
  return out;
}

bool actor_handler::run_handler(const request& asked, const actor_kind::handler& handle, raw_turn& turn) {
  handle(turn, asked.message.message->body(), turn.format());
  if (turn.waits() != turn_wait::none) return false;
  const bool has_changed_directly = kind_->journal.on() && !turn.forgets() && changed_directly(*kind_, turn);
  if (turn.rejected() || turn.spoilt()) return has_changed_directly;
  if (!is_query_request(asked)) derive(turn);
  if (asked.options.replies_always && !turn.first_reply() && !turn.defers() && !turn.stashed())
    turn.reply_status(turn.caller(), requests::done_type, raw_turn::reply_way::now);
  return has_changed_directly;
}

message_handler::answer actor_handler::commit(const request& asked, raw_turn& turn,
                                              bool has_changed_directly) {
  auto& sent = asked.sent;
  if (turn.rejected()) return of(verdict::rejected, *turn.rejected());
  if (turn.spoilt()) {
    return of(verdict::failed,
              "an event of the turn was only partly applied: do not catch the exception from turn.record");
  }
  if (has_changed_directly && kind_->journal.snapshot_every == 0) {
    return of(verdict::failed,
              "the state of the kind '" + kind_->name +
                  "' is never written (snapshot_every is 0), so a turn may change it only with "
                  "turn.record: record an event, or let the state be written");
  }
  if (is_query_request(asked)) return end_if_unborn(sent, asked.when);
  expects(state_.mailbox == port_.id, "a state is written with the acknowledgements of its own mailbox");
  expects(!turn.forgets() || !turn.stashed(), "a turn does not both forget its actor and keep its message");
  if (turn.forgets()) {
    // A run forgets itself only when its retention ends, or if it has never started.
    return forget(sent, asked.when, !turn.asked().empty(),
                  kind_->is_workflow ? std::nullopt : std::optional{asked.message.at});
  }
  auto event = last_event_;
  for (const auto& e : turn.events()) {
    sent.writes.events.push_back({state_.path, ++event, encode_event(e.type, e.body)});
  }
  if (const auto checked = check(sent.writes); !checked) return of(verdict::failed, checked.error().text);

  answer out;
  out.unstash = turn.unstashes();
  out.timers = std::move(turn.timers());
  auto& next = turn.new_state();
  if (!asked.options.reminder.empty() && !turn.stashed())
    reminder_marks::on_handled(entries_, asked.options.reminder);
  entries_.commit_turn(sent.writes);
  is_indexed_ = true;
  if (turn.stashed()) {
    out.what = verdict::stashed;
    out.changed = !sent.empty() || (next && *next != state_.state);
    if (!out.changed) return out;
  } else if (!asked.correlation.empty() && (!kind_->reads_only_json() || is_answer(asked)) &&
             std::erase(state_.questions, asked.correlation) != 0) {
    sent.writes.timers.push_back(no_deadline(asked.correlation));
    to_be_written_ = true;
  }
  if (!turn.asked().empty()) {
    state_.questions.insert(state_.questions.end(), turn.asked().begin(), turn.asked().end());
    to_be_written_ = true;
  }
  if (turn.remembers_caller() && callers_.add(turn.later_caller())) to_be_written_ = true;
  for (const auto& client : turn.served_callers()) to_be_written_ = callers_.erase(client) || to_be_written_;
  // The store has to show that the actor exists.
  if (state_.life != actor_life::living || (state_.turn == 0 && event == 0)) to_be_written_ = true;
  state_.life = actor_life::living;
  ++state_.turn;
  changed_ = true;
  end_.on_turn(sent.writes, asked.when.now, kind_->forget_after);
  last_event_ = event;
  to_be_written_ =
      to_be_written_ || has_changed_directly || (!kind_->journal.on() && next && *next != state_.state);
  if (next) state_.state = std::move(*next);
  if (kind_->is_workflow) has_run_ended_ = has_run_ended(state_.state);
  return out;
}

void actor_handler::save(outgoing& to, sequence used) {
  if (!std::exchange(changed_, false)) return;
  state_.used = used;
  has_given_key_ = false;
  const bool is_snapshot = wants_snapshot();
  // An older program must not apply these events, so the stored state gets their version.
  const bool is_new_version =
      snapshot_ && !to.writes.events.empty() &&
      snapshot_->schema_version != (remote_ ? state_.schema_version : kind_->schema_version);
  if (!is_snapshot && !is_new_version) {
    auto& uses = to.writes.uses;
    if (uses.empty() || uses.back().path != state_.path) uses.push_back({state_.path, state_.mailbox, {}});
    uses.back().used = used;
    return;
  }
  to_be_written_ = false;
  stored_tag_ = 0;
  if (!remote_) state_.schema_version = kind_->schema_version;
  if (!is_loaded_by_worker() || state_.state.empty()) state_.type = kind_->state_type;
  if (is_snapshot && state_.last_event != last_event_ && !(remote_ && remote_->lacks_events())) {
    if (!kind_->journal.keep_events) to.writes.prune_events.emplace_back(state_.path, last_event_);
    state_.last_event = last_event_;
  }
  // When one batch has several turns, the state after the last one counts.
  auto& states = to.writes.states;
  if (states.empty() || states.back().now.path != state_.path) states.emplace_back().is_update = is_listed_;
  is_listed_ = exists();
  states.back().now = state_;
  if (!is_snapshot) {
    states.back().now.state = snapshot_->state;
    snapshot_->schema_version = state_.schema_version;
  }
  if (is_snapshot || !remote_) snapshot_.reset();
  callers_.append_to(states.back().now.questions);
  are_lines_unsaved_ = !senders_.empty() || !recent_.empty();
}

// A turn that is rejected saves no state. The next message must not get its sequence and its key after the actor has slept.
void actor_handler::complete_batch(outgoing& to, sequence used) {
  // A busy actor saves its state many times for one batch, and has a line for each of its callers.
  if (std::exchange(are_lines_unsaved_, false)) {
    auto& states = to.writes.states;
    expects(!states.empty() && states.back().now.path == state_.path,
            "the batch has the state that was saved");
    senders_.append_to(states.back().now.questions);
    recent_.erase_expired(node_.now());
    recent_.append_to(states.back().now.questions);
  }
  if (!std::exchange(has_given_key_, false) || used <= state_.used) return;
  state_.used = used;
  to.writes.uses.push_back({state_.path, state_.mailbox, used});
}

bool actor_handler::is_query(const envelope& message) const {
  if (kind_->queries.empty() && !remote_ && message.persistent()) return false;
  const auto type = text_property(message.properties(), property::type).value_or("");
  // A poll must not wait behind a turn that waits for a worker.
  if (kind_->is_query(type))
    return !requests::is_step(name_, correlation_id_of(message.properties()).value_or(""));
  if (type != requests::poll_type) return is_watch(message, name_);
  return remote_ || requests::options::of(message.properties()).received;
}

void actor_handler::answer_query(const envelope_ptr& query, outgoing& sent, std::int64_t now) {
  const auto vhost = node_.actors_vhost.lock();
  if (!vhost) return;
  entries_.discard_turn();
  delivery message;
  message.message = query;
  const occasion when{now};
  const auto where = vhost->snapshot();
  const auto trace = trace_of(message);
  auto parts = parts_for(*where, message, sent, when);
  parts.trace = trace ? &*trace : nullptr;
  parts.is_unstored = true;
  const bool is_watched = parts.is_watched = is_watch(*query, name_);
  node_turn turn{parts};
  const auto type = text_property(query->properties(), property::type).value_or("");
  if (type == requests::poll_type) return answer_poll(turn);
  was_asked_ = true;
  const auto type_name = name_of_type(type);
  turn_span span{node_, trace, *query, name_, kind_->name, type_name};
  const crash_log::handling handling{
      crashes_->file_for_signals(),          port_.described, type_name, *query, {},
      crashes_->find_key(node_.store.keys())};
  auto failure = crashes_->find_poison(handling, 0);
  bool is_rejected = false, is_unanswered = false;
  if (!failure) {
    try {
      const message_in_progress in_case_of_crash{handling};
      run_query(turn, type, is_watched);
    } catch (const unreadable_message& e) {
      failure = e.what();
      is_rejected = true;
    } catch (const permanent_failure& e) {
      failure = e.what();
      is_rejected = true;
    } catch (const turn_postponed& e) {
      failure = e.what();
      is_unanswered = true;
    } catch (...) {
      failure = current_exception_text();
    }
    crashes_->note_handled(handling);
  }
  if (type != requests::output_type) figures_.on_query(failure.has_value());
  if (failure) span.failed(*failure);
  constexpr auto way = raw_turn::reply_way::now;
  if (is_watched && is_unanswered) {
    turn.reply_status(turn.caller(), requests::unknown_type, way);
  } else if (failure && is_rejected) {
    turn.reply_rejection(turn.caller(), *failure, way);
  } else if (failure) {
    turn.reply_error(turn.caller(), *failure, way,
                     is_unanswered ? requests::exception_mark::none : requests::exception_mark::whole);
  }
  if (is_watched)
    turn.send_watch_reply(kind_->is_workflow ? start_time_of_run(state_.state) : 0, has_run_ended_);
}

void actor_handler::run_query(raw_turn& turn, std::string_view type, bool is_watched) {
  if (is_watched && type == requests::output_type) return read_output(turn);
  if (is_watched && !kind_->is_query(type)) {
    turn.mark_not_found();
    throw turn_error{"the kind '" + kind_->name + "' has no query '" + readable_type(type) + "'"};
  }
  state_owner() != nullptr ? remote_->run_query(turn)
                           : (*kind_->find_handler(type))(turn, turn.message().body(), turn.format());
}

std::size_t actor_handler::turns_at_once() const {
  // The messages that wait for a worker's result do not count for the maximum length.
  if (const auto limit = kind_->served ? kind_->served->manifest.max_length : 0; limit != 0)
    return std::min<std::size_t>(static_cast<std::size_t>(limit), 256);
  // Who waits for the end of a turn that takes long is not to wait for the next one, too.
  return kind_->may_wait ? 1 : 256;
}

std::string actor_handler::name_of_type(std::string_view type) const {
  const auto known = kind_->type_names.find(type);
  return known == kind_->type_names.end() ? readable_type(type) : known->second;
}

raw_turn::parts actor_handler::parts_for(const topology& where, const delivery& message, outgoing& sent,
                                         const occasion& when) {
  return {.node = node_,
          .writes = port_.origin->journal,
          .where = where,
          .message = message,
          .sent = sent,
          .name = name_,
          .path = state_.path,
          .state = state_.state,
          .when = when,
          .mailbox = state_.mailbox,
          .kind = *kind_,
          .number = state_.turn,
          .questions = state_.questions.size(),
          .entries = &entries_,
          .exists = exists(),
          .callers = &callers_,
          .memory = &memory_,
          .epochs = epochs_.get(),
          .open_questions = state_.questions,
          .functions = &functions_};
}

// Throws `turn_error`.
void actor_handler::derive(raw_turn& turn) {
  if (turn.forgets()) return exists() ? publish_change(*kind_, {}, kind_->schema_version, turn) : void();
  if (kind_->indexes.empty() && kind_->changes.name.empty()) return;
  const auto& next = turn.new_state();
  const bool has_changed = next && !kind_->journal.same_state(*next, state_.state);
  const auto& state = next ? *next : state_.state;
  // Most steps change nothing by which a run is found.
  if (!is_indexed_ || (has_changed && !(kind_->is_workflow && are_indexed_alike(state, state_.state)))) {
    update_indexes(*kind_, state, entries_, state_owner());
    if (kind_->is_workflow) update_run_index(facts_of_run(state), entries_);
  }
  if (!has_changed) return;
  const auto version =
      remote_ ? remote_->new_schema_version().value_or(state_.schema_version) : kind_->schema_version;
  publish_change(*kind_, *next, version, turn);
}

bool actor_handler::wants_snapshot() const {
  if (!kind_->journal.on()) {
    return to_be_written_ || state_.state.size() <= rewritten_size_max ||
           state_.schema_version != kind_->schema_version || state_.type != kind_->state_type;
  }
  const auto every = kind_->journal.snapshot_every;
  return to_be_written_ || (every != 0 && last_event_ - state_.last_event >= every);
}

// The turn's part of the trace that its message belongs to.
std::optional<trace_context> actor_handler::trace_of(const delivery& message) const {
  auto parent = trace_context::of(message.message->properties());
  // A span that nobody records would leave its children without a parent.
  if (!parent || (!node_.on_span && node_.exporter == nullptr)) return parent;
  // Queries have no sequence number, so their correlation id tells them apart.
  const auto query = message.at.value == 0 ? correlation_id_of(message.message->properties()) : std::nullopt;
  return parent->child(name_ + '#' + std::to_string(message.at.value) + '.' +
                       std::to_string(message.attempts).append(query.value_or("")));
}

std::unique_ptr<message_handler> make_durable_actor(actor_parts parts) {
  return std::make_unique<actor_handler>(std::move(parts));
}

}  // namespace posthorn

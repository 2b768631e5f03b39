#include "durable/handler/actor_instance.hpp"

#include "base/exception_text.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/vhost.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/handler/trace_erasure.hpp"
#include "durable/kinds/crash_log.hpp"
#include "durable/kinds/node_parts.hpp"
#include "durable/state/history.hpp"
#include "durable/state/reminder_marks.hpp"
#include "durable/turns/derived_data.hpp"
#include "durable/turns/run_indexing.hpp"
#include "durable/turns/turn_span.hpp"

namespace posthorn::handling {

namespace {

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

actor_instance::actor_instance(actor_parts parts)
    : node{parts.node},
      port{parts.port},
      crashes{crash_log_of(node)},
      kind{std::move(parts.kind)},
      figures{std::move(parts.figures)},
      name{port.origin->name},
      epochs{std::move(parts.epochs)},
      state{std::move(parts.state)},
      functions{port, std::move(parts.threads)} {}

answer actor_instance::run_turn(request& asked, const actor_kind::handler& handle) {
  const auto& message = asked.message;
  topology_ptr own;
  auto& where = asked.when.where != nullptr ? *asked.when.where : own;
  if (!where) where = routes();
  if (!where) return failed(node_stops);
  const auto trace = trace_of(message);
  auto when = asked.when;
  auto parts = parts_for(*where, message, asked.sent, when);
  parts.trace = trace ? &*trace : nullptr;
  const auto of_run = kind->is_workflow ? trace_of_steps(trace) : std::nullopt;
  if (of_run) parts.trace = &*of_run;
  parts.key = asked.record_key;
  node_turn turn{parts};
  turn.reply_directly(records.recent());
  const auto named = kind->type_names.find(asked.type);
  const auto* type_name = named != kind->type_names.end() ? &named->second : nullptr;
  const auto span_name = trace ? name_of_type(asked.type) : std::string{};
  turn_span span{node, trace, *message.message, name, kind->name, span_name};
  if (asked.prepared_for.count() != 0) span.began_earlier(asked.prepared_for);
  const crash_log::handling current{crashes->file_for_signals(),
                                    port.described,
                                    type_name != nullptr ? std::string_view{*type_name} : asked.type,
                                    *message.message,
                                    message.at,
                                    crashes->find_key(node.store.keys())};
  const auto ended = [this, &span, &turn](answer out) {
    if (turn.has_given_key()) stored.on_key_given();
    if (!out.why.empty()) span.failed(out.why);
    if ((out.what == verdict::failed || out.what == verdict::rejected) && turn.reply_to())
      turn.note_failed_attempt(turn.correlation_id().value_or(""), turn.attempts() + 1, out.why);
    return out;
  };
  const auto discarded = [this, &span](answer out) {
    span.discard();
    figures.on_turn_discarded();
    return out;
  };
  const auto crash = crashes->find_poison(current, message.attempts);
  if (crash && kind->is_workflow && !remote) [[unlikely]] {
    // The message may be a timer or a result, which the run needs when its code is fixed.
    when.crash = *crash;
    crashes->note_stopped(current);
  } else if (crash) [[unlikely]] {
    crashes->note_dead_lettered(current, state.path,
                                port.rules()->makes_dead_letter_queue ? kind->dead_letter_queue() : "");
    return ended(rejected(*crash));
  }
  bool has_changed_directly = false;
  try {
    // A new release frees the kind of a worker, perhaps while another thread reads the name.
    const turn_mark mark{port, kind->served ? nullptr : type_name};
    const message_in_progress in_case_of_crash{current};
    has_changed_directly = run_handler(asked, handle, turn);
    // A worker checks its own handlers.
    if (turn.forgets() && !remote && !kind->is_workflow && !is_internal_actor(name))
      turn.check_writes_after_forget();
  } catch (const unreadable_message& e) {
    return ended(rejected(e.what()));
  } catch (const permanent_failure& e) {
    return ended(rejected(e.what()));
  } catch (const turn_postponed& e) {
    return discarded(postponed(e.what()));
  } catch (const run_stopped& e) {
    return ended({.what = verdict::unknown, .why = e.what(), .problem = problem_kind::workflow_stopped});
  } catch (const std::exception& e) {
    asked.has_invalid_value = dynamic_cast<const invalid_value*>(&e) != nullptr && !kind->is_workflow &&
                              !kind->is_activity() && !is_internal_actor(name);
    if (asked.has_invalid_value) return ended(rejected(e.what()));
    return ended({.what = verdict::failed,
                  .why = exception_text(e),
                  .retry_delay = retryable_failure::delay_of(e),
                  .thrown = kind->served ? nullptr : &typeid(e)});
  } catch (...) {
    return ended(failed(current_exception_text("a handler threw an exception that is not a std::exception")));
  }
  if (turn.waits() != turn_wait::none) [[unlikely]]
    return discarded(waiting_for(turn.waits()));
  crashes->note_handled(current);
  asked.reply = turn.first_reply();
  auto out = ended(commit(asked, turn, has_changed_directly));
  if (!turn.deferred_replies().empty() && (out.what == verdict::done || out.what == verdict::stashed)) {
    for (const auto& [key, reply] : turn.deferred_replies()) {
      auto record = records.replies().find(key).value_or(recorded_reply{});
      record.set_reply(*reply);
      records.record_deferred(asked, key, std::move(record));
    }
    out.changed = true;
  }
  if (out.what != verdict::done) return out;
  out.retries_unknown = turn.retries_stopped();
  if (out.retries_unknown) crashes->note_resumed(port.described);
  for (const auto event : turn.run_events()) figures.on_run(event);
  return out;
}

bool actor_instance::run_handler(const request& asked, const actor_kind::handler& handle, raw_turn& turn) {
  handle(turn, asked.message.message->body(), turn.format());
  if (turn.waits() != turn_wait::none) return false;
  const bool has_changed_directly = kind->journal.on() && !turn.forgets() && changed_directly(*kind, turn);
  if (turn.rejected() || turn.spoilt()) return has_changed_directly;
  if (!is_query(asked)) derive(turn);
  if (asked.replies_always && !turn.first_reply() && !turn.defers() && !turn.stashed())
    turn.reply_status(turn.caller(), requests::done_type, raw_turn::reply_way::now);
  return has_changed_directly;
}

answer actor_instance::with_own_turn(request& asked, const std::function<void(raw_turn&)>& work) {
  const auto where = routes();
  if (!where) return failed(node_stops);
  node_turn turn{parts_for(*where, asked.message, asked.sent, asked.when)};
  try {
    work(turn);
  } catch (const permanent_failure& e) {
    return rejected(e.what());
  } catch (const turn_postponed& e) {
    return postponed(e.what());
  } catch (const std::exception& e) {
    return failed(exception_text(e));
  }
  auto out = commit(asked, turn, /*has_changed_directly=*/false);
  if (out.what != verdict::done) return out;
  for (const auto event : turn.run_events()) figures.on_run(event);
  return out;
}

answer actor_instance::only_send(request& asked, const std::function<void(raw_turn&)>& send) {
  const auto where = routes();
  if (!where) return failed(node_stops);
  const auto trace = trace_context::of(asked.message.message->properties());
  auto parts = parts_for(*where, asked.message, asked.sent, asked.when);
  parts.trace = trace ? &*trace : nullptr;
  parts.key = asked.record_key;
  node_turn turn{parts};
  try {
    send(turn);
  } catch (const turn_postponed& e) {
    return postponed(e.what());
  } catch (const std::exception& e) {
    return failed(e.what());
  }
  asked.reply = turn.first_reply();
  return end_if_unborn(asked);
}

answer actor_instance::outside_of_turn(const request& asked, const std::function<void(raw_turn&)>& work) {
  const auto where = routes();
  if (!where) return postponed(node_stops);
  node_turn turn{parts_for(*where, asked.message, asked.sent, asked.when)};
  try {
    work(turn);
  } catch (const std::exception& e) {
    return failed(exception_text(e));
  }
  if (const auto checked = check(asked.sent.writes); !checked) return failed(checked.error().text);
  if (turn.rejected()) return rejected(*turn.rejected());
  entries.commit_turn(asked.sent.writes);
  return {};
}

void actor_instance::derive(raw_turn& turn) {
  if (turn.forgets()) return stored.exists() ? publish_change(*kind, {}, kind->schema_version, turn) : void();
  if (kind->indexes.empty() && kind->changes.name.empty()) return;
  const auto& next = turn.new_state();
  const bool has_changed = next && !kind->journal.same_state(*next, state.state);
  const auto& bytes = next ? *next : state.state;
  // Most steps change nothing by which a run is found.
  if (!is_indexed || (has_changed && !(kind->is_workflow && are_indexed_alike(bytes, state.state)))) {
    try {
      update_indexes(*kind, bytes, entries, worker);
    } catch (const invalid_value& why) {
      // If a new release does not accept the stored state, the message is not to blame, and another release may help.
      if (!has_changed && stored.exists()) throw turn_error{why.what()};
      throw;
    }
    if (kind->is_workflow) update_run_index(facts_of_run(bytes), entries);
  }
  if (!has_changed) return;
  const auto version = remote ? state.schema_version : kind->schema_version;
  publish_change(*kind, *next, worker != nullptr ? worker->new_schema_version().value_or(version) : version,
                 turn);
}

answer actor_instance::commit(const request& asked, raw_turn& turn, bool has_changed_directly) {
  auto& sent = asked.sent;
  if (turn.rejected()) return rejected(*turn.rejected());
  if (turn.spoilt()) {
    return failed(
        "an event of the turn was only partly applied: do not catch the exception from turn.record");
  }
  if (has_changed_directly && kind->journal.snapshot_every == 0) {
    return failed("the state of the kind '" + kind->name +
                  "' is never written (snapshot_every is 0), so a turn may change it only with "
                  "turn.record: record an event, or let the state be written");
  }
  if (is_query(asked)) return end_if_unborn(asked);
  expects(state.mailbox == port.id, "a state is written with the acknowledgements of its own mailbox");
  expects(!turn.forgets() || !turn.stashed(), "a turn does not both forget its actor and keep its message");
  if (turn.forgets()) {
    // A run forgets itself only when its retention ends, or if it has never started.
    return forget(asked, !turn.asked().empty(),
                  kind->is_workflow ? std::nullopt : std::optional{asked.message.at});
  }
  auto event = stored.last_event();
  for (const auto& e : turn.events()) {
    sent.writes.events.push_back({state.path, ++event, encode_event(e.type, e.body)});
  }
  if (const auto checked = check(sent.writes); !checked) return failed(checked.error().text);

  answer out;
  out.unstash = turn.unstashes();
  out.timers = std::move(turn.timers());
  auto& next = turn.new_state();
  if (!asked.reminder.empty() && !turn.stashed()) reminder_marks::on_handled(entries, asked.reminder);
  entries.commit_turn(sent.writes);
  is_indexed = true;
  if (turn.stashed()) {
    out.what = verdict::stashed;
    out.changed = !sent.empty() || (next && *next != state.state);
    if (!out.changed) return out;
  } else if (!asked.correlation.empty() && (!kind->reads_only_json() || is_answer(asked))) {
    close_question(asked);
  }
  if (!turn.asked().empty()) {
    state.questions.insert(state.questions.end(), turn.asked().begin(), turn.asked().end());
    stored.mark_changed();
  }
  if (turn.remembers_caller() && callers.add(turn.later_caller())) stored.mark_changed();
  for (const auto& client : turn.served_callers()) {
    if (callers.erase(client)) stored.mark_changed();
  }
  stored.on_turn(next, event, has_changed_directly);
  end.on_turn(sent.writes, asked.when.now, kind->forget_after);
  if (kind->is_workflow) is_ended_run = has_run_ended(state.state);
  return out;
}

// The mailbox stays, so that waiting messages go to a fresh actor, and duplicates are still recognised.
answer actor_instance::forget(const request& asked, bool has_asked, std::optional<sequence> last_message) {
  auto& sent = asked.sent;
  const auto now = asked.when.now;
  const bool awaits_replies = has_asked || !state.questions.empty();
  if (stored.exists()) figures.on_forgotten();
  const std::string revision_key{actor_entry::revision_tag};
  auto revision = kind->changes.name.empty() ? std::nullopt : entries.get(revision_key);
  // The removal erases the revision, so the clock has to pass it first.
  const std::int64_t retention_min = revision ? 1000 : 0;
  entries.discard_turn();
  if (revision) entries.set(revision_key, std::move(revision));
  entries.erase_prefix({actor_entry::index_tag});
  if (!kind->is_workflow) entries.erase_prefix({actor_entry::row_tag});
  entries.erase_prefix({actor_entry::map_tag});
  // A release may have removed the kind's outputs.
  if (!kind->outputs.empty() || !entries.page({actor_entry::output_tag}, {}, 1).empty())
    entries.erase_prefix({actor_entry::output_tag});
  if (!kind->is_workflow) entries.erase_prefix({reminder_marks::entry_tag});
  entries.commit_turn(sent.writes);
  records.on_forgetting(sent, now);
  if (last_message) begin_erasing_traces(*this, asked, *last_message);
  sent.writes.timers.assign({cancellation_of({})});
  if (has_traces_to_erase(*this)) set_traces_timer(*this, sent, now);
  records.replies().set_timer(sent.writes, now);
  stored.forget(sent.writes);
  callers.clear();
  memory.reset();
  if (worker != nullptr) worker->expect_events(0);
  is_indexed = false;
  // A late reply must not create a fresh actor.
  records.plan_removal(sent, now, awaits_replies ? known_senders::silence_max : retention_min);
  return {.why = {}, .is_forgotten = true};
}

answer actor_instance::end_if_unborn(const request& asked) {
  if (stored.exists() || stored.is_forgotten()) return {};
  auto out = forget(asked);
  out.is_forgotten = false;
  return out;
}

bool actor_instance::close_question(const request& asked) {
  if (std::erase(state.questions, asked.correlation) == 0) return false;
  asked.sent.writes.timers.push_back(cancellation_of(asked.correlation));
  stored.mark_changed();
  return true;
}

timer_write actor_instance::cancellation_of(std::string_view timer) const {
  timer_write out;
  out.timer.path = state.path;
  out.timer.name = timer;
  out.cancel = true;
  return out;
}

std::shared_ptr<const topology> actor_instance::routes() const {
  const auto vhost = node.actors_vhost.lock();
  return vhost ? vhost->snapshot() : nullptr;
}

raw_turn::parts actor_instance::parts_for(const topology& where, const delivery& message, outgoing& sent,
                                          const occasion& when) {
  return {.node = node,
          .writes = port.origin->journal,
          .where = where,
          .message = message,
          .sent = sent,
          .name = name,
          .path = state.path,
          .state = state.state,
          .when = when,
          .mailbox = state.mailbox,
          .kind = *kind,
          .number = state.turn,
          .questions = state.questions.size(),
          .entries = &entries,
          .exists = stored.exists(),
          .callers = &callers,
          .memory = &memory,
          .epochs = epochs.get(),
          .open_questions = state.questions,
          .functions = &functions};
}

std::optional<trace_context> actor_instance::trace_of(const delivery& message) const {
  auto parent = trace_context::of(message.message->properties());
  // A span that nobody records would leave its children without a parent.
  if (!parent || (!node.on_span && node.exporter == nullptr)) return parent;
  // Queries have no sequence number, so their correlation id tells them apart.
  const auto query = message.at.value == 0 ? correlation_id_of(message.message->properties()) : std::nullopt;
  return parent->child(name + '#' + std::to_string(message.at.value) + '.' +
                       std::to_string(message.attempts).append(query.value_or("")));
}

std::optional<trace_context> actor_instance::trace_of_steps(const std::optional<trace_context>& own) const {
  const auto of_run = trace_of_run(state.state);
  return of_run && (!own || own->trace_id() != of_run->trace_id()) ? of_run : own;
}

std::string actor_instance::name_of_type(std::string_view type) const {
  const auto known = kind->type_names.find(type);
  return known == kind->type_names.end() ? readable_type(type) : known->second;
}

}  // namespace posthorn::handling

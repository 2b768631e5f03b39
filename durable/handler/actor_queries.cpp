#include "durable/handler/actor_queries.hpp"

#include "access/definitions/definitions_entry.hpp"
#include "base/answer_field.hpp"
#include "base/exception_text.hpp"
#include "base/json_parse.hpp"
#include "base/readable_text.hpp"
#include "broker/node_context.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/kinds/crash_log.hpp"
#include "durable/outputs/output_log.hpp"
#include "durable/turns/run_indexing.hpp"
#include "durable/turns/turn_span.hpp"

namespace posthorn::handling {

namespace {

// Only the node sends these. A user who may write to an exchange or a router must not read outputs through it.
bool is_watch(const envelope& message, std::string_view actor) {
  return !message.persistent() &&
         correlation_id_of(message.properties()).value_or("").starts_with(requests::watch_prefix) &&
         message.exchange().empty() && message.routing_key() == actor;
}

void answer_poll(actor_instance& actor, raw_turn& turn) {
  const auto given = requests::options::of(turn.message().properties());
  actor.records.note_received(given, turn.message());
  if (!turn.reply_to()) return;
  actor.records.erase_expired(given, actor.node.now());
  const auto key = actor.records.other_key_of(given).value_or(given.key);
  if (key.starts_with(requests::private_key_prefix) && has_come_indirectly(turn.message())) return;
  const auto record = key.size() > requests::key_size_max ? std::nullopt : actor.records.replies().find(key);
  if (record && !record->type.empty()) return turn.reply_raw(message_in(*record));
  const bool may_wait = record || actor.port.ready + actor.port.held + actor.port.delayed != 0;
  turn.reply_status(turn.caller(), may_wait ? requests::pending_type : requests::unknown_type,
                    raw_turn::reply_way::now);
}

void read_output(actor_instance& actor, raw_turn& turn) {
  const auto body = turn.message().body();
  const auto asked = parse_json({reinterpret_cast<const char*>(body.data()), body.size()}).value;
  const auto name = text_at(asked, "output");
  const auto state = actor.kind->is_workflow
                         ? actor.kind->indexes.at(std::string{requests::run_state_index})(actor.state.state)
                         : std::nullopt;
  const auto missing =
      !actor.kind->outputs.contains(name)
          ? "the kind " + in_quotes(actor.kind->name) + " has no output " + in_quotes(shortened(name))
      : actor.kind->is_workflow && !state ? "there is no run " + in_quotes(actor.name)
                                          : std::string{};
  if (!missing.empty()) {
    turn.mark_not_found();
    throw turn_error{missing};
  }
  const auto events = outputs::output_log{actor.node, actor.entries, name, actor.node.now()}.read(
      text_at(asked, "after"), actor.is_ended_run ? state.value_or("") : "");
  if (events.empty())
    return turn.reply_status(turn.caller(), requests::pending_type, raw_turn::reply_way::now);
  turn.reply_raw({std::string{requests::result_type}, std::as_bytes(std::span{events}), body_format::json});
}

// Throws what the query throws.
void run_query(actor_instance& actor, raw_turn& turn, std::string_view type, bool is_watched) {
  if (is_watched && type == requests::output_type) return read_output(actor, turn);
  if (is_watched && !actor.kind->is_query(type)) {
    turn.mark_not_found();
    throw turn_error{"the kind '" + actor.kind->name + "' has no query '" + readable_type(type) + "'"};
  }
  actor.worker != nullptr ? actor.worker->run_query(turn)
                          : (*actor.kind->find_handler(type))(turn, turn.message().body(), turn.format());
}

}  // namespace

bool is_query(const actor_instance& actor, const envelope& message) {
  if (actor.kind->queries.empty() && !actor.remote && message.persistent()) return false;
  const auto type = text_property(message.properties(), property::type).value_or("");
  // A poll must not wait behind a turn that waits for a worker.
  if (actor.kind->is_query(type))
    return !requests::is_step(actor.name, correlation_id_of(message.properties()).value_or(""));
  if (type != requests::poll_type) return is_watch(message, actor.name);
  return actor.remote || requests::options::of(message.properties()).received;
}

void answer_query(actor_instance& actor, const envelope_ptr& query, outgoing& sent, std::int64_t now) {
  const auto where = actor.routes();
  if (!where) return;
  actor.entries.discard_turn();
  delivery message;
  message.message = query;
  const occasion when{now};
  const auto trace = actor.trace_of(message);
  auto parts = actor.parts_for(*where, message, sent, when);
  parts.trace = trace ? &*trace : nullptr;
  parts.is_unstored = true;
  const bool is_watched = parts.is_watched = is_watch(*query, actor.name);
  node_turn turn{parts};
  const auto type = text_property(query->properties(), property::type).value_or("");
  if (type == requests::poll_type) return answer_poll(actor, turn);
  actor.was_asked = true;
  const auto type_name = actor.name_of_type(type);
  turn_span span{actor.node, trace, *query, actor.name, actor.kind->name, type_name};
  const crash_log::handling current{actor.crashes->file_for_signals(),
                                    actor.port.described,
                                    type_name,
                                    *query,
                                    {},
                                    actor.crashes->find_key(actor.node.store.keys())};
  auto failure = actor.crashes->find_poison(current, 0);
  bool is_rejected = false, is_unanswered = false;
  if (!failure) {
    try {
      const message_in_progress in_case_of_crash{current};
      run_query(actor, turn, type, is_watched);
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
    actor.crashes->note_handled(current);
  }
  if (type != requests::output_type) actor.figures.on_query(failure.has_value());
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
    turn.send_watch_reply(actor.kind->is_workflow ? start_time_of_run(actor.state.state) : 0,
                          actor.is_ended_run);
}

}  // namespace posthorn::handling

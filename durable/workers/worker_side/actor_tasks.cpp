#include "durable/workers/worker_side/actor_tasks.hpp"

#include "base/exception_text.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/state/state_loading.hpp"
#include "durable/turns/derived_data.hpp"
#include "durable/workers/protocol/binary_text.hpp"
#include "durable/workers/worker_side/task_reads.hpp"
#include "mailbox/message/properties.hpp"
#include "persist/lmdb/fatal_signals.hpp"

namespace posthorn::workers {

namespace {

class actor_task {
public:
  actor_task(const actor_kind& kind, worker_task& task) : kind_{kind}, task_{task} {
    if (!given_.has("state")) return;
    const auto bytes = given_.body("state");
    stored_.state.assign(bytes.begin(), bytes.end());
    stored_.schema_version = static_cast<std::uint64_t>(given_.number("version"));
    stored_.type = parse_grant(given_.text_or("stateType"));
  }

  void run() {
    if (what_ == "load") return task_.send(load(), /*is_last=*/true);
    if (given_.flag("check")) return task_.send(check(), /*is_last=*/true);
    if (!is_state_current()) return task_.send({.head = {{"t", "miss"}, {"at", 0}}}, /*is_last=*/true);
    if (what_ == "turns" || what_ == "query") return run_messages();
    if (what_ != "index") throw invalid_item{"an actor has no task " + in_quotes(what_)};
    auto out = new_result();
    add_indexes(out);
    task_.send(std::move(out), /*is_last=*/true);
  }

private:
  [[nodiscard]] bool is_state_current() const {
    return stored_.state.empty() || kind_.is_workflow ||
           (stored_.schema_version == kind_.schema_version && stored_.type == kind_.state_type);
  }

  [[nodiscard]] item new_result() const {
    return {.head = {{"t", "result"}, {"at", 0}, {"verdict", "done"}, {"version", kind_.schema_version}}};
  }

  // Envelopes and stored events add a header to their bodies, so they may exceed the limit of `fields::body`.
  [[nodiscard]] std::span<const std::byte> large_body(std::size_t index) const {
    return std::as_bytes(std::span{task_.content().bodies.at(index)});
  }

  item load() {
    stored_.last_event = static_cast<std::uint64_t>(given_.number("lastEvent"));
    std::vector<actor_event> events;
    for (const auto& one : given_.objects("events")) {
      const auto bytes = large_body(static_cast<std::size_t>(one.number("body")));
      events.push_back(
          {name_, static_cast<std::uint64_t>(one.number("number")), {bytes.begin(), bytes.end()}});
    }
    auto loaded = migrate_state(kind_, name_, stored_);
    if (loaded) loaded = apply_events(kind_, name_, stored_, events);
    if (!loaded) return result_with_reason("failed", loaded.error().text);
    auto out = new_result();
    out.head["state"] = out.add_body(stored_.state);
    out.head["stateType"] = grant_text(kind_.state_type);
    return out;
  }

  item check() {
    if (const auto migrated = migrate_state(kind_, name_, stored_); !migrated)
      return result_with_reason("failed", migrated.error().text);
    auto out = new_result();
    out.head["checked"] = true;
    out.head["state"] = out.add_body(stored_.state);
    out.head["stateType"] = grant_text(kind_.state_type);
    add_indexes(out);
    return out;
  }

  void run_messages() {
    const auto messages = given_.objects("messages");
    first_envelope_ = task_.content().bodies.size() - messages.size();
    const auto abort = task_.abort_token();
    for (std::size_t at = 0; at < messages.size() && !ends_ && !abort.stop_requested(); ++at) {
      // After a handler that waits, other actors may need the thread.
      ends_ = kind_.may_wait || at + 1 == messages.size();
      try {
        send(result_of(messages[at], at), at);
      } catch (const invalid_item& too_large) {
        send(fail(too_large.what()), at);
      }
    }
  }

  void send(item out, std::size_t at) {
    out.head["at"] = at;
    if (has_read_user_ && what_ == "query") out.head["readsUser"] = true;
    task_.send(std::move(out), ends_);
  }

  item fail(std::string_view why) {
    ends_ = true;
    return result_with_reason("failed", why);
  }

  item result_of(const fields& message, std::size_t at) {
    try {
      return run_turn(message, at);
    } catch (const task_aborted&) {
      throw;
    } catch (const unreadable_message& e) {
      return result_with_reason("rejected", e.what());
    } catch (const permanent_failure& e) {
      return result_with_reason("rejected", e.what());
    } catch (const invalid_value& e) {
      return what_ == "turns" ? result_with_reason("rejected", e.what()) : fail(exception_text(e));
    } catch (const retryable_failure& e) {
      return with_retry_delay(fail(exception_text(e)), e);
    } catch (...) {
      return fail(current_exception_text("a handler threw an exception that is not a std::exception"));
    }
  }

  item run_turn(const fields& from, std::size_t at) {
    auto read = envelope::read(large_body(first_envelope_ + at));
    if (!read) throw invalid_item{read.error().text};
    const delivery taken{.message = std::move(*read),
                         .attempts = static_cast<std::uint16_t>(from.number_or("attempts"))};
    const auto& message = *taken.message;
    const auto type = text_property(message.properties(), property::type).value_or("");
    const auto* const handle = kind_.find_handler(type);
    const bool is_query = kind_.is_query(type);
    if (handle == nullptr || (what_ == "query" && !is_query))
      throw turn_error{"the worker's release does not handle the type " + in_quotes(readable_type(type))};
    const auto named = kind_.type_names.find(type);
    const task_in_progress in_case_of_crash{
        {.actor = name_,
         .task = what_,
         .type = named != kind_.type_names.end() ? std::string_view{named->second} : type}};
    auto caller = reply_address::parse(from.text_or("caller"));
    task_reads reads{task_, at};
    turn_recorder turn{{{kind_, name_, taken, stored_.state, exists_},
                        sent_at_ + task_.age().count(),
                        caller ? std::move(*caller) : later_caller_of(name_, message, {}),
                        std::string{ask_prefix_} + std::to_string(at) + '-'},
                       reads};
    try {
      (*handle)(turn, message.body(), turn.format());
    } catch (...) {
      has_read_user_ = turn.has_read_user();
      throw;
    }
    has_read_user_ = turn.has_read_user();
    turn.check_writes_after_forget();
    auto out = turn.finish();
    if (!turn.rejected() && !is_query) take_outcome(turn, out);
    return out;
  }

  void take_outcome(raw_turn& turn, item& out) {
    // Only the node knows whether a turn that stashes has created the actor.
    ends_ = ends_ || turn.forgets() || turn.unstashes() || (turn.stashed() && !exists_);
    exists_ = true;
    if (auto& next = turn.new_state(); next && out.head.contains("state")) {
      if (kind_.journal.on() && !turn.forgets() && !changed_directly(kind_, turn))
        out.head["byEvents"] = true;
      if (stored_.state.empty()) out.head["stateType"] = grant_text(kind_.state_type);
      stored_.state = std::move(*next);
    }
    add_indexes(out);
  }

  // An error fails the turn only if the node needs the value.
  void add_indexes(item& out) const {
    if (kind_.indexes.empty()) return;
    boost::json::object values(kind_.indexes.size());
    for (const auto& [name, value_of] : kind_.indexes) {
      auto& value = values[name];
      try {
        if (const auto text = value_of(stored_.state)) value = text_value(out, *text);
      } catch (...) {
        value.emplace_object()["reason"] = current_exception_text();
      }
    }
    out.head["indexes"] = std::move(values);
  }

  const actor_kind& kind_;
  worker_task& task_;
  const fields given_{task_.content()};
  const std::string name_{given_.text("actor")};
  const std::string_view what_ = given_.text("do"), ask_prefix_ = given_.text_or("askPrefix");
  const std::int64_t sent_at_ = given_.number("now");
  actor_state stored_;  // after the turns so far
  std::size_t first_envelope_ = 0;
  bool exists_ = given_.has("state") || given_.flag("exists");
  bool ends_ = false;  // no further message of the task runs
  bool has_read_user_ = false;
};

}  // namespace

void run_actor_task(const actor_kind& kind, worker_task& task) { actor_task{kind, task}.run(); }

}  // namespace posthorn::workers

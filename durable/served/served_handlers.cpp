#include "durable/served/served_handlers.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/served/served_actor.hpp"
#include "durable/served/served_run.hpp"
#include "durable/turns/json_bodies.hpp"
#include "durable/workflows/workflow_handlers.hpp"

#include <capnp/schema.h>
#include <algorithm>

namespace posthorn::workers {

namespace {

// The handler only tells senders that the kind accepts the type. `remote_turns` runs the turn.
void accept_types(actor_kind& kind, const kind_manifest::message_map& types) {
  for (const auto& [type, message] : types)
    kind.handlers[type] = [](raw_turn&, std::span<const std::byte>, body_format) {
      expects(false, "a worker runs this handler");
    };
}

void reply_with_progress(raw_turn& turn, std::span<const std::byte>, body_format) {
  const auto run = workflows::record_in(turn.state_bytes());
  if (run.state == workflows::run_state::none) {
    turn.mark_not_found();
    throw turn_error{"there is no run " + in_quotes(turn.self())};
  }
  if (!run.progress) return turn.reply_status(turn.caller(), requests::done_type, raw_turn::reply_way::now);
  turn.reply_raw({run.progress->json_type, run.progress->body, body_format::json});
}

void make_workflow(actor_kind& kind) {
  workflows::add_run_handlers(kind, std::make_shared<const workflows::workflow_definition>());
  const auto& manifest = kind.served->manifest;
  accept_types(kind, manifest.signals);
  accept_types(kind, manifest.updates);
  for (const auto& [type, signal] : manifest.signals) kind.signals.insert(type);
  for (const auto& [type, update] : manifest.updates) kind.updates.insert(type);
  kind.handlers[std::string{kind_manifest::progress_type}] = reply_with_progress;
  kind.queries.emplace(kind_manifest::progress_type);
  kind.workflow_input = kind_manifest::start_type;
  kind.state_type = workflows::run_schema().getProto().getId();
  kind.print_state = [](std::span<const std::byte> state) {
    return state.empty() ? "{}" : json_body_of(workflows::run_schema(), state);
  };
  kind.make_remote = make_served_run;
}

void make_actor(actor_kind& kind) {
  const auto& manifest = kind.served->manifest;
  accept_types(kind, manifest.queries);
  for (const auto& [type, query] : manifest.queries) kind.queries.insert(type);
  for (const auto& name : manifest.indexes) kind.indexes[name] = nullptr;
  kind.state_type = json_state_type;
  kind.state_format = kind.changes.format = body_format::json;
  kind.changes.type = kind.name;
  kind.print_state = [](std::span<const std::byte> state) {
    return state.empty() ? "{}" : std::string{reinterpret_cast<const char*>(state.data()), state.size()};
  };
  kind.journal.same_state = [](auto a, auto b) { return std::ranges::equal(a, b); };
  kind.make_remote = make_served_actor;
}

}  // namespace

void add_served_handlers(actor_kind& kind) {
  accept_types(kind, kind.served->manifest.messages);
  kind.served->manifest.is_workflow ? make_workflow(kind) : make_actor(kind);
}

}  // namespace posthorn::workers

#include "durable/workers/node_side/served_handlers.hpp"

#include "access/service_schemas.hpp"
#include "base/readable_text.hpp"
#include "base/type_trailer.hpp"
#include "broker/interfaces/requests.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/turns/typed_kind.hpp"
#include "durable/workers/node_side/served_activity.hpp"
#include "durable/workers/node_side/served_actor.hpp"
#include "durable/workers/node_side/served_run.hpp"
#include "durable/workflows/workflow_handlers.hpp"

#include <capnp/schema.h>
#include <algorithm>

namespace posthorn::workers {

namespace {

// The handler only tells senders that the kind accepts the type. `remote_turns` runs the turn.
void accept_type(actor_kind& kind, std::string_view type) {
  kind.handlers[std::string{type}] = [](raw_turn&, std::span<const std::byte>, body_format) {
    expects(false, "a worker runs this handler");
  };
}

// The result keeps the schemas of its release in memory.
std::shared_ptr<const capnp::StructSchema> declared_struct(const actor_kind& kind, std::uint64_t id) {
  const auto& own = kind.served->schemas.front().loaded;
  return {own, &own->structs().at(id)};
}

// Returns the new keys of `handlers`.
std::set<std::string, std::less<>> accept_types(actor_kind& kind, const kind_manifest::message_map& types) {
  std::set<std::string, std::less<>> out;
  for (const auto& [name, message] : types) {
    out.insert(name);
    if (kind.reads_only_json()) {
      kind.forms[name] = {};  // The management API takes the fields from the manifest.
      continue;
    }
    const auto schema = declared_struct(kind, message.id);
    add_printed_type(kind, type_text(message.id), *schema);
    // It is listed under its id if another struct has its name.
    if (out.insert(type_text(message.id)).second) kind.type_names[name] = name;
    auto& form = kind.forms[name] = form_of(schema);
    if (message.reply_id != 0) form.reply_schema = declared_struct(kind, message.reply_id);
  }
  for (const auto& type : out) accept_type(kind, type);
  return out;
}

// The manifest lists one of the structs that share a name under that name. This gives it a form under its id too.
void add_forms_of_shared_names(actor_kind& kind) {
  for (const auto& [type, name] : kind.type_names) {
    if (type == name || !kind.forms.contains(type) || !kind.forms.contains(name)) continue;
    const auto& named = kind.forms.at(name);
    kind.forms.emplace(type_text(named.schema->getProto().getId()), named);
  }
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
  const auto& manifest = kind.served->manifest;
  const auto& [input_name, input] = *manifest.messages.begin();
  kind.workflow_input = input_name;
  kind.signals = accept_types(kind, manifest.signals);
  kind.updates = accept_types(kind, manifest.updates);
  for (const auto& [name, query] : manifest.queries) {
    kind.handlers[name] = kind.handlers[type_text(query.id)] =
        workflows::progress_handler(*declared_struct(kind, query.reply_id));
  }
  if (!manifest.is_capnp) {
    kind.queries = accept_types(kind, {{std::string{kind_manifest::progress_type}, {}}});
    kind.handlers[std::string{kind_manifest::progress_type}] = reply_with_progress;
  }
  set_state_schema(kind, workflows::run_schema());
  workflows::add_run_handlers(
      kind, std::make_shared<const workflows::workflow_definition>(workflows::workflow_definition{
                input.id, {}, std::chrono::milliseconds{manifest.retention}, manifest.reuse}));
  kind.make_remote = make_served_run;
}

void set_json_state(actor_kind& kind) {
  kind.state_type = json_state_type;
  kind.state_format = kind.changes.format = body_format::json;
  kind.changes.type = kind.name;
  kind.print_state = [](std::span<const std::byte> state) {
    const std::string_view text{reinterpret_cast<const char*>(state.data()), state.size()};
    return text.empty() ? "{}" : std::string{without_type_trailer(text)};
  };
  kind.journal.same_state = [](auto a, auto b) { return std::ranges::equal(a, b); };
}

void set_capnp_state(actor_kind& kind) {
  const auto& manifest = kind.served->manifest;
  const auto state = *declared_struct(kind, manifest.types.state);
  set_state_schema(kind, state);
  // A state that a worker has not migrated yet may be another struct.
  kind.journal.same_state = [by_schema = kind.journal.same_state](auto a, auto b) {
    bool is_same = false;
    return kj::runCatchingExceptions([&] { is_same = by_schema(a, b); }) == nullptr && is_same;
  };
  kind.former_state_types = manifest.types.state_aliases;
  for (const auto event : manifest.types.events) {
    add_printed_type(kind, type_text(event), *declared_struct(kind, event));
    kind.journal.appliers[type_text(event)] = nullptr;
  }
  if (manifest.changes.empty()) return;
  kind.changes.format = manifest.has_json_changes ? body_format::json : body_format::capnp;
  kind.changes.type = manifest.has_json_changes ? struct_name(state) : type_text(kind.state_type);
}

void make_actor(actor_kind& kind) {
  const auto& manifest = kind.served->manifest;
  for (const auto& name : manifest.indexes) kind.indexes[name] = nullptr;
  for (const auto& [earlier, id] : manifest.types.aliases) kind.aliases[earlier] = type_text(id);
  if (manifest.handles_untyped) accept_type(kind, "");
  if (manifest.handles_errors) accept_type(kind, error_reply_type);
  manifest.is_capnp ? set_capnp_state(kind) : set_json_state(kind);
  kind.make_remote = make_served_actor;
}

void make_activity(actor_kind& kind) {
  using std::chrono::milliseconds;
  const auto& manifest = kind.served->manifest;
  // A queue has no state of its own. In C++, it has the type of the request.
  manifest.is_capnp ? set_state_schema(kind, *kind.forms.begin()->second.schema) : set_json_state(kind);
  kind.activity.threads = static_cast<unsigned>(manifest.concurrency);
  kind.activity.timeout = milliseconds{manifest.timeout};
  kind.activity.heartbeat_timeout = milliseconds{manifest.heartbeat_timeout};
  kind.activity.time_limit = milliseconds{manifest.time_limit};
  if (manifest.has_worker_queue) kind.worker_queue.emplace();
  make_served_activity(kind);
}

}  // namespace

void add_served_handlers(actor_kind& kind) {
  const auto& manifest = kind.served->manifest;
  accept_types(kind, manifest.messages);
  kind.queries = accept_types(kind, manifest.queries);
  if (manifest.is_activity) return make_activity(kind);
  manifest.is_workflow ? make_workflow(kind) : make_actor(kind);
  add_forms_of_shared_names(kind);
}

}  // namespace posthorn::workers

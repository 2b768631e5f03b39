#include "durable/workers/worker_side/service_description.hpp"

#include "access/service_schemas.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/workers/worker_side/schema_description.hpp"
#include "durable/workflows/run_turn.hpp"

#include <algorithm>
#include <cmath>

namespace posthorn::workers {
namespace {

// The node supervises only the mailbox, and a function cannot be sent to it.
result<void> check_supervision_is_portable(const child_spec& given) {
  const auto usual = actor_kind{}.supervision;
  const std::pair<const char*, bool> rules[] = {
      {"restart", given.restart != usual.restart},
      {"shutdown", given.shutdown != usual.shutdown},
      {"significant", given.significant},
      {"start_deadline", given.start_deadline != usual.start_deadline},
      {"decide", static_cast<bool>(given.decide)},
      {"budget", given.budget != usual.budget}};
  for (const auto& [name, is_set] : rules) {
    if (is_set)
      return refused("its supervision sets " + in_quotes(name) +
                     ": keep only 'back_off' and 'handler_limit'");
  }
  return {};
}

result<void> check_rules_are_portable(const actor_kind& kind) {
  const auto& given = kind.rules;
  if (given.length_max == 0U) return refused("its mailbox_max is 0: allow at least one message");
  if (given.message_ttl && given.message_ttl->count() < 0) return refused("its message_ttl is negative");
  auto carried = actor_kind{}.rules;
  carried.delivery_limit = given.delivery_limit;
  carried.dead_letter_exchange = given.dead_letter_exchange;
  carried.dead_letter_routing_key = given.dead_letter_routing_key;
  carried.message_ttl = given.message_ttl;
  carried.length_max = given.length_max;
  if (given.length_max) carried.on_overflow = mailbox_rules::overflow::reject_publish;
  if (kind.activity.run) carried.priority_max = requests::urgent_priority;
  if (carried != given) return refused("its mailboxes have a rule for which `durable` has no setter");
  return check_supervision_is_portable(kind.supervision);
}

kind_manifest::message_map& role_of(const actor_kind& kind, const std::string& type, kind_manifest& in) {
  if (kind.queries.contains(type)) return in.queries;
  if (kind.signals.contains(type)) return in.signals;
  return kind.updates.contains(type) ? in.updates : in.messages;
}

result<void> describe_handlers(const actor_kind& kind, kind_manifest& to) {
  for (const auto& [type, handler] : kind.handlers) {
    if (type.empty() || type.starts_with("posthorn.")) continue;
    const auto id = parse_schema_id(type);
    if (!id && kind.forms.contains(type)) continue;
    const auto name = kind.type_names.find(type);
    const auto form = name == kind.type_names.end() ? kind.forms.end() : kind.forms.find(name->second);
    if (!id || form == kind.forms.end() || !form->second.schema)
      return refused("its handler of " + in_quotes(type) + " has no struct: add it with on<Message>(…)");
    auto& role = role_of(kind, type, to);
    if (form->second.schema->getProto().getId() == *id) {
      const auto& reply = form->second.reply_schema;
      role[form->first] = {.id = *id, .reply_id = reply ? reply->getProto().getId() : 0};
    } else if (&role == &to.messages || &role == &to.signals) {
      role[type] = {.id = *id};
    } else {
      return refused("two of its structs have the name " + in_quotes(form->first) + ": rename one");
    }
  }
  return {};
}

void describe_mailboxes(const actor_kind& kind, kind_manifest& to) {
  const auto& pause = kind.worker_queue ? kind.activity.worker_back_off : kind.supervision.back_off;
  const auto retries =
      kind.worker_queue ? kind.activity.worker_retries : kind.rules.delivery_limit.value_or(UINT32_MAX);
  if (!kind.is_workflow) to.attempts = std::int64_t{retries} + 1;
  to.retry_min = pause.minimum.count();
  to.retry_max = pause.maximum.count();
  to.retry_jitter_percent = std::llround(pause.jitter * 100);
  to.is_strictly_ordered = kind.is_strictly_ordered;
  to.idle_after = kind.idle_after.count();
  to.key_retention = kind.key_retention.count();
  to.max_length = static_cast<std::int64_t>(kind.rules.length_max.value_or(0));
  if (kind.rules.message_ttl) to.message_ttl = kind.rules.message_ttl->count();
  to.dead_letter_exchange = kind.rules.dead_letter_exchange;
  to.dead_letter_key = kind.rules.dead_letter_routing_key;
  to.drops_handled_failures = kind.drops_handled_failures;
  if (kind.shards.key.from == shard_key::part::before_separator) to.shard_by = kind.shards.key.separator;
}

void describe_actor(const actor_kind& kind, kind_manifest& to) {
  to.version = kind.schema_version;
  to.types = {kind.state_type, kind.former_state_types};
  for (const auto& [type, applier] : kind.journal.appliers)
    to.types.events.insert(parse_schema_id(type).value_or(0));
  for (const auto& [earlier, type] : kind.aliases)
    to.types.aliases[earlier] = parse_schema_id(type).value_or(0);
  for (const auto& [name, indexer] : kind.indexes) to.indexes.insert(name);
  to.snapshot_every = kind.journal.snapshot_every;
  to.keeps_events = kind.journal.keep_events;
  to.stash_max = static_cast<std::int64_t>(kind.stash_max);
  to.forget_after = kind.forget_after.count();
  to.changes = kind.changes.name;
  to.has_tombstones = kind.changes.has_tombstones;
  to.has_json_changes = kind.changes.format == body_format::json;
  to.handles_untyped = kind.handlers.contains("");
  to.handles_errors = kind.handlers.contains(error_reply_type);
  to.timeout = std::max<std::int64_t>(to.timeout, kind.supervision.handler_limit.count());
}

void describe_activity(const actor_kind& kind, kind_manifest& to) {
  to.concurrency = kind.activity.threads;
  to.timeout = kind.activity.timeout.count();
  to.heartbeat_timeout = kind.activity.heartbeat_timeout.count();
  to.time_limit = kind.activity.time_limit.count();
  to.has_worker_queue = kind.worker_queue.has_value();
}

result<kind_manifest> describe_served_kind(const actor_kind& kind) {
  kind_manifest out{.name = kind.name,
                    .is_workflow = kind.is_workflow,
                    .is_activity = kind.is_activity(),
                    .is_capnp = true};
  if (kind.shards.key.from == shard_key::part::position && !out.is_activity)
    return refused("only an activity is sharded by position");
  if (auto checked = check_rules_are_portable(kind); !checked) return checked.error();
  if (auto described = describe_handlers(kind, out); !described) return described.error();
  describe_mailboxes(kind, out);
  out.outputs = kind.outputs;
  out.token_issuers = kind.token_issuers;
  if (out.is_workflow) {
    out.retention = kind.workflow->retention.count();
    out.reuse = kind.workflow->reuse;
  } else {
    out.is_activity ? describe_activity(kind, out) : describe_actor(kind, out);
  }
  return out;
}

}  // namespace

result<service_manifest> describe_service(std::span<const std::shared_ptr<const actor_kind>> kinds,
                                          std::string release) {
  if (kinds.empty()) return refused("the service has no kinds: add them with with(…)");
  const auto& rule = kinds.front()->shards;
  service_manifest out{rule.service, std::move(release), rule.count, rule.replicas};
  for (const auto& kind : kinds) {
    auto described = describe_served_kind(*kind);
    if (!described)
      return with_context("the kind " + in_quotes(kind->name) + " cannot run in a worker: ",
                          described.error());
    out.kinds.push_back(std::move(*described));
  }
  const auto description = describe_schemas(registered_types());
  if (!description) return description.error();
  auto loaded = service_schemas::load(*description);
  if (!loaded) return loaded.error();
  out.schemas.loaded = std::move(*loaded);
  // The parser checks the names and the ranges, as the node will.
  return parse_manifest(manifest_text(out));
}

}  // namespace posthorn::workers

#include "durable/workers/node_side/stored_kinds.hpp"

#include "access/access_registry.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/workers/node_side/served_handlers.hpp"

#include <algorithm>

namespace posthorn::workers {
namespace {

template <class Visit>
void each_declared_type(const kind_manifest& kind, const Visit& visit) {
  for (const auto* const all : {&kind.messages, &kind.queries, &kind.signals, &kind.updates}) {
    for (const auto& [type, message] : *all) {
      visit(type);
      if (message.id != 0) visit(type_text(message.id));
    }
  }
}

void add_other_types(const stored_service& service, served_kind& to) {
  for (const auto& release : service.releases) {
    const auto* const other = release.manifest->find_kind(to.manifest.name);
    if (other == nullptr) continue;
    each_declared_type(*other, [&to](const std::string& type) { to.other_types.insert(type); });
    if (!to.manifest.is_workflow) continue;
    for (const auto& [name, rule] : other->outputs) to.other_outputs.insert_or_assign(name, rule);
  }
  each_declared_type(to.manifest, [&to](const std::string& type) { to.other_types.erase(type); });
}

// Runs and waiting messages may have types that only an earlier release describes.
std::vector<shared_schemas> schemas_of_service(const stored_service* service, const service_manifest& first) {
  std::vector<shared_schemas> out;
  const auto add = [&out](const shared_schemas& one) {
    if (one.loaded && std::find(out.begin(), out.end(), one) == out.end()) out.push_back(one);
  };
  add(first.schemas);
  if (service == nullptr) return out;
  std::for_each(service->releases.rbegin(), service->releases.rend(),
                [&add](const auto& one) { add(one.manifest->schemas); });
  return out;
}

void set_stored_options(const kind_manifest& from, actor_kind& to) {
  using std::chrono::milliseconds;
  to.schema_version = from.version;
  to.token_issuers = from.token_issuers;
  to.is_strictly_ordered = from.is_strictly_ordered;
  to.idle_after = milliseconds{from.idle_after};
  to.forget_after = milliseconds{from.forget_after};
  to.key_retention = milliseconds{from.key_retention};
  to.stash_max = static_cast<std::size_t>(from.stash_max);
  to.supervision.back_off.minimum = milliseconds{from.retry_min};
  to.supervision.back_off.maximum = milliseconds{from.retry_max};
  to.rules.delivery_limit = static_cast<std::uint32_t>(from.attempts - 1);
  to.rules.dead_letter_exchange = from.dead_letter_exchange;
  if (from.max_length != 0) {
    to.rules.length_max = static_cast<std::uint64_t>(from.max_length);
    to.rules.on_overflow = mailbox_rules::overflow::reject_publish;
  }
  to.changes.name = from.changes;
  to.changes.has_tombstones = from.has_tombstones;
  to.supervision.back_off.jitter = static_cast<double>(from.retry_jitter_percent) / 100;
  to.rules.dead_letter_routing_key = from.dead_letter_key;
  if (from.message_ttl >= 0) to.rules.message_ttl = milliseconds{from.message_ttl};
  to.drops_handled_failures = from.drops_handled_failures;
  to.journal.snapshot_every = static_cast<std::uint32_t>(from.snapshot_every);
  to.journal.keep_events = from.keeps_events;
}

}  // namespace

std::shared_ptr<const actor_kind> make_stored_kind(const access_registry& access, const std::string& name,
                                                   std::shared_ptr<const actor_kind> present) {
  const auto* const release = access.manifest_of_kind(name);
  expects(release != nullptr, "a kind of workers has a manifest");
  served_kind served{release->service, release->release, *release->find_kind(name)};
  if (const auto* const service = access.service_of_kind(name)) add_other_types(*service, served);
  if (served.manifest.is_capnp) served.schemas = schemas_of_service(access.service_of_kind(name), *release);
  if (present && present->served && *present->served == served) return present;
  auto out = std::make_shared<actor_kind>();
  out->name = name;
  out->shards = release->shard_rule_of(served.manifest);
  set_stored_options(served.manifest, *out);
  out->outputs = served.manifest.outputs;
  out->outputs.insert(served.other_outputs.begin(), served.other_outputs.end());
  out->served = std::make_shared<const served_kind>(std::move(served));
  add_served_handlers(*out);
  return out;
}

std::vector<std::shared_ptr<const service_schemas>> stored_schemas(const access_registry& access) {
  std::multimap<std::int64_t, const stored_service*> by_age;
  for (const auto& [name, service] : access.services())
    by_age.emplace(service.releases.front().registered_at, &service);
  std::vector<std::shared_ptr<const service_schemas>> out;
  for (const auto& [date, service] : by_age) {
    for (auto& one : schemas_of_service(service, *service->find_release(service->current)))
      out.push_back(std::move(one.loaded));
  }
  return out;
}

}  // namespace posthorn::workers

#include "durable/served/stored_kinds.hpp"

#include "access/access_registry.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/served/served_handlers.hpp"

namespace posthorn::workers {
namespace {

template <class Visit>
void each_declared_type(const kind_manifest& kind, const Visit& visit) {
  for (const auto* const all : {&kind.messages, &kind.queries, &kind.signals, &kind.updates}) {
    for (const auto& [type, message] : *all) visit(type);
  }
}

void add_other_types(const stored_service& service, served_kind& to) {
  for (const auto& release : service.releases) {
    if (const auto* const other = release.manifest->find_kind(to.manifest.name))
      each_declared_type(*other, [&to](const std::string& type) { to.other_types.insert(type); });
  }
  each_declared_type(to.manifest, [&to](const std::string& type) { to.other_types.erase(type); });
}

void set_stored_options(const kind_manifest& from, actor_kind& to) {
  using std::chrono::milliseconds;
  to.schema_version = from.version;
  to.is_strictly_ordered = from.is_strictly_ordered;
  to.idle_after = milliseconds{from.idle_after};
  to.forget_after = milliseconds{from.forget_after};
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
}

}  // namespace

std::shared_ptr<const actor_kind> make_stored_kind(const access_registry& access, const std::string& name,
                                                   std::shared_ptr<const actor_kind> present) {
  const auto* const release = access.manifest_of_kind(name);
  expects(release != nullptr, "a kind of workers has a manifest");
  served_kind served{release->service, release->release, *release->find_kind(name)};
  if (const auto* const service = access.service_of_kind(name)) add_other_types(*service, served);
  if (present && present->served && *present->served == served) return present;
  auto out = std::make_shared<actor_kind>();
  out->name = name;
  out->shards = release->shard_rule_of(served.manifest);
  set_stored_options(served.manifest, *out);
  // The management API takes the fields from the manifest.
  const auto add_form = [&out](const std::string& type) { out->forms[type].fields = "[]"; };
  each_declared_type(served.manifest, add_form);
  if (served.manifest.is_workflow) add_form(std::string{kind_manifest::progress_type});
  out->served = std::make_shared<const served_kind>(std::move(served));
  add_served_handlers(*out);
  return out;
}

}  // namespace posthorn::workers

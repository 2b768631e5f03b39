#include "durable/controls/core/definition_follower.hpp"

#include "broker/interfaces/catalog_port.hpp"
#include "durable/kinds/kind_table.hpp"
#include "durable/kinds/led_shards.hpp"
#include "durable/kinds/stored_actors.hpp"

#include <algorithm>

namespace posthorn::control {

bool definition_follower::follow() {
  const auto access = node_.access->snapshot();
  if (access->builtins().empty()) return true;
  for (const auto& [name, definitions] : access->builtins()) {
    if (const auto kind = kinds_of(node_).find_kind(name);
        kind && kind->find_handler(refresh_type) != nullptr)
      find_changes(*access, name, definitions);
  }
  std::unique_lock held{mutex_};
  due_.merge(std::exchange(failed_, {}));
  while (!due_.empty() && open_count_ < open_max) {
    held.unlock();
    refresh(due_.extract(due_.begin()).value());
    held.lock();
  }
  return open_count_ == 0 && failed_.empty();
}

bool definition_follower::has_new_leads(const access_registry& access, std::string_view kind,
                                        followed_kind& of) const {
  const auto* const placed = node_.others == nullptr ? nullptr : access.placement_of(kind);
  if (placed == nullptr) return false;
  const auto before = std::exchange(of.leads, {});
  bool has_new = false;
  for (const auto& shard : placed->groups) {
    const auto lead = shards_of(node_).lead_of(shard.second);
    if (!lead) continue;
    has_new =
        has_new || std::ranges::none_of(before, [&lead](const auto& one) { return one.lock() == lead; });
    of.leads.push_back(lead);
  }
  return has_new;
}

void definition_follower::find_changes(const access_registry& access, const std::string& kind,
                                       const builtin_definitions& now) {
  auto& followed = kinds_[kind];
  if (has_new_leads(access, kind, followed)) followed.known = {};
  if (followed.known.revision == now.revision || (node_.others != nullptr && followed.leads.empty())) return;
  if (followed.known.revision == 0) {
    const auto stored = stored_actors_of(node_).names(kind + '/', "", 10 * builtin_definition::count_max);
    if (!stored) node_.on_store_failure("cannot read the actors from the store: " + stored.error().text);
    due_.insert(stored->begin(), stored->end());
  }
  const auto add_differences = [this, &kind](const builtin_definitions& from, const builtin_definitions& to) {
    from.by_name.for_each([&](const std::string& name, const builtin_definition_ptr& one) {
      if (const auto* const other = to.by_name.find(name);
          other == nullptr || (*other)->revision != one->revision)
        due_.insert(kind + '/' + name);
    });
  };
  add_differences(now, followed.known);
  add_differences(followed.known, now);
  followed.known = now;
}

void definition_follower::refresh(const std::string& actor) {
  if (node_.others != nullptr && !shards_of(node_).lead_of(shards_of(node_).group_of(actor))) return;
  {
    const std::lock_guard guard{mutex_};
    ++open_count_;
  }
  const auto on_outcome = [self = shared_from_this(), actor](const call_outcome& how) {
    const std::lock_guard guard{self->mutex_};
    --self->open_count_;
    if (how.failure) self->failed_.insert(actor);
  };
  requests_->ask({actor, std::string{refresh_type}}, on_outcome, std::chrono::minutes{1});
}

}  // namespace posthorn::control

// The part of the registry that follows the leads of journal groups.
#include "durable/actor_registry.hpp"

#include "actors/woken_together.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "durable/kinds/actor_owners.hpp"
#include "durable/kinds/kind_sweeps.hpp"
#include "durable/live/live_hub.hpp"
#include "durable/scheduler/shared_scheduler.hpp"
#include "durable/timers/reminders.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "persist/replicas/replicas.hpp"

#include <algorithm>
#include <charconv>
#include <optional>

namespace posthorn {

void actor_registry::on_lead_opened(const std::shared_ptr<journal>& lead) {
  {
    const std::lock_guard guard{mutex_};
    leads_[lead->group()] = {lead, {}};
    scheduler_->begin_scan({lead->group(), {}});
    if (kinds_.empty()) return;
  }
  reminders_->post(leads_changed{});
}

void actor_registry::on_lead_ended(group_id group) {
  ports ended;
  {
    const std::lock_guard guard{mutex_};
    if (leads_.erase(group) == 0) return;
    sweeps_->on_lead_ended(group);
    std::erase_if(removing_, [group](const auto& one) { return one.second.first == group; });
    std::erase_if(awake_, [&](const auto& one) {
      const auto& port = one.second;
      if (port->group != group) return false;
      port->close_to_others();
      scheduler_->remove(*port->scheduled, nullptr);
      ended.push_back(port);
      return true;
    });
    scheduler_->drop_group(group);
  }
  // The simulator repeats a history only if the order does not depend on hashes.
  if (node_.simulated != nullptr)
    std::ranges::sort(
        ended, {}, [](const auto& port) -> const auto& { return port->origin->name; });
  for (const auto& port : ended) port->post(journal_lead_lost{});
  watches_->on_lead_ended(group);
  reminders_->post(leads_changed{});
}

result<void> actor_registry::add_empty_shard(const std::string& kind) {
  return homes_->claim(std::map<std::string, shard_rule>{{kind, shard_rule{kind}}});
}

void actor_registry::prepare_leads() {
  for (const auto& [group, lead] : leads_with_kinds()) {
    const std::lock_guard guard{mutex_};
    if (const auto own = leads_.find(group); own == leads_.end() || own->second.writes != lead) continue;
    for (const auto& kind : node_.access->snapshot()->kinds_of(group)) {
      const auto own = kinds_.find(kind);
      if (own == kinds_.end()) continue;
      epochs_for(*own->second.kind, lead.get());
      sweeps_->begin(own->second.kind, lead);
    }
  }
  end_problems_of_others();
}

// An actor that is awake ends its own problems when its lead ends. The next leader lists them again.
void actor_registry::end_problems_of_others() {
  for (const auto what : {problem_kind::unable, problem_kind::failing, problem_kind::unknown_type,
                          problem_kind::workflow_stopped}) {
    for (const auto& one : node_.problems.of(what)) {
      if (!one.path.starts_with(actor_path_prefix)) continue;
      const auto group = group_of(name_of(one.path));
      if (group != group_id{} && !lead_of(group)) node_.problems.end(what, one.path);
    }
  }
}

// Under the lock. A group counts the ids of its actors itself, under a home that no node has. When a lead opens, its store has
// every id that an earlier lead can ever commit, so it counts on from there.
mailbox_id& actor_registry::last_mailbox_in(group_id group) {
  auto& last = leads_.at(group).last_mailbox;
  if (last == mailbox_id{}) {
    const node_number nowhere{node_number_max + 1 + group.value};
    expects(nowhere.value <= INT16_MAX, "the id of a group fits into those of its actors");
    const auto stored =
        node_.store.last_actor_mailbox(mailbox_at(nowhere, id_source::node, mailbox_count_max));
    if (!stored) node_.on_store_failure("cannot read the actors from the store: " + stored.error().text);
    last = std::max(*stored, mailbox_at(nowhere, id_source::node, 0));
    const auto text = node_.store.replicas().record(receipts_of(group), last_id_key);
    if (!text) node_.on_store_failure("cannot read the actors from the store: " + text.error().text);
    mailbox_id removed;
    (void)std::from_chars(text->data(), text->data() + text->size(), removed.value);
    // A successor has inherited the record, but has ids of its own.
    if (home_of(removed) == nowhere) last = std::max(last, removed);
  }
  return last;
}

std::shared_ptr<queue_port> actor_registry::find_led(std::string_view name) { return find_in(nullptr, name); }

// Without a lead, any will do.
std::shared_ptr<queue_port> actor_registry::find_in(const journal* lead, std::string_view name,
                                                    bool is_admitted) {
  // The supervisor's thread may preempt this one, so it is woken after the locks are released.
  std::optional<woken_together> after_unlock;
  const std::lock_guard guard{mutex_};
  const auto* kind = kind_of(name);
  if (kind == nullptr && name.find('/') != std::string_view::npos) {
    if (const auto deleted = deleted_kinds_.find(kind_in_name(name)); deleted != deleted_kinds_.end())
      kind = &deleted->second;
  }
  const auto own = leads_.find(group_of(name));
  if (kind == nullptr || own == leads_.end() || (lead != nullptr && own->second.writes.get() != lead))
    return nullptr;
  if (const auto found = awake_.find(name); found != awake_.end()) return found->second;
  if (!woken_together::is_active()) after_unlock.emplace();
  return wake(*kind, std::string{name}, own->second.writes, is_admitted);
}

// When the lead is over, the message is dropped without an answer: its proxy asks the next leader.
std::function<bool(queue_message&)> actor_registry::way_within(const std::shared_ptr<journal>& lead,
                                                               const std::string& name) {
  return [&node = node_, lead, name](queue_message& message) {
    if (const auto next = node.actors ? node.actors->find_in(lead.get(), name) : nullptr)
      next->post(std::move(message));
    return true;
  };
}

group_id actor_registry::group_of(std::string_view name) const {
  return homes_ ? node_.access->snapshot()->group_of_actor(name) : group_id{};
}

std::shared_ptr<journal> actor_registry::lead_of(group_id group) const {
  const std::lock_guard guard{mutex_};
  const auto found = leads_.find(group);
  return found == leads_.end() ? nullptr : found->second.writes;
}

std::map<group_id, std::shared_ptr<journal>> actor_registry::leads_with_kinds() const {
  std::map<group_id, std::shared_ptr<journal>> out;
  if (!homes_) return out;
  const std::lock_guard guard{mutex_};
  const auto access = node_.access->snapshot();
  for (const auto& [name, entry] : kinds_) {
    const auto* const placed = access->placement_of(name);
    if (placed == nullptr) continue;
    for (const auto& [first, group] : placed->groups) {
      if (const auto own = leads_.find(group); own != leads_.end()) out.emplace(group, own->second.writes);
    }
  }
  return out;
}

std::size_t actor_registry::led_shard_count(std::string_view kind) const {
  const auto access = node_.access->snapshot();
  const auto* const placed = access->placement_of(kind);
  if (placed == nullptr) return 0;
  const std::lock_guard guard{mutex_};
  return static_cast<std::size_t>(
      std::count_if(placed->groups.begin(), placed->groups.end(),
                    [this](const auto& one) { return leads_.contains(one.second); }));
}

std::uint64_t actor_registry::turns_in(group_id group) const {
  const std::lock_guard guard{mutex_};
  const auto found = group_turns_.find(group);
  return found == group_turns_.end() ? 0 : found->second->load(std::memory_order_relaxed);
}

void actor_registry::on_newer_state(newer_state_listener told) {
  const std::lock_guard guard{listener_mutex_};
  on_newer_state_ = std::move(told);
}

void actor_registry::report_newer_state(group_id group, const std::string& kind,
                                        std::uint64_t version) const {
  const std::lock_guard guard{listener_mutex_};
  if (on_newer_state_) on_newer_state_(group, kind, version);
}

void actor_registry::on_kinds_added(std::function<void()> told) {
  const std::lock_guard guard{mutex_};
  on_kinds_added_ = std::move(told);
}

}  // namespace posthorn

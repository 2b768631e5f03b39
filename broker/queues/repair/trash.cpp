#include "broker/queues/repair/trash.hpp"

#include "broker/broker.hpp"
#include "broker/queues/repair/repair_command.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/queues/working_port.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "broker/telemetry/node_events.hpp"

#include <algorithm>
#include <string>
#include <utility>

namespace posthorn {

message_trash::claim message_trash::make_claim(trash_id id) {
  std::erase_if(claims_, [](const auto& each) { return each.second.expired(); });
  auto made = std::make_shared<const trash_id>(id);
  claims_[id] = made;
  return made;
}

message_trash::claim message_trash::claim_new(std::int64_t date) {
  const std::lock_guard guard{mutex_};
  last_.value = std::max(last_.value + 1, static_cast<std::uint64_t>(date));
  return make_claim(last_);
}

result<message_trash::claim> message_trash::claim_entry(trash_id id) {
  const std::lock_guard guard{mutex_};
  const auto number = std::to_string(id.value);
  if (!entries_.contains(id))
    return error{errc::unreachable, "the trash has no entry " + number + ": it was already undone or erased"};
  if (const auto found = claims_.find(id); found != claims_.end() && !found->second.expired())
    return refused("entry " + number +
                   " of the trash is in use: wait for its move to finish, or stop the move");
  return make_claim(id);
}

bool message_trash::is_in_use() const {
  const std::lock_guard guard{mutex_};
  return std::ranges::any_of(claims_, [](const auto& each) { return !each.second.expired(); });
}

void message_trash::add(const trash_entry& part) {
  const std::lock_guard guard{mutex_};
  last_ = std::max(last_, part.id);
  if (const auto [known, is_new] = entries_.try_emplace(part.id, part); !is_new) known->second.add(part);
}

void message_trash::remove(trash_id id) {
  const std::lock_guard guard{mutex_};
  entries_.erase(id);
}

void message_trash::remove_all_of(mailbox_id mailbox) {
  const std::lock_guard guard{mutex_};
  std::erase_if(entries_, [mailbox](const auto& each) { return each.second.mailbox == mailbox; });
}

void message_trash::expire_all_of(std::string_view vhost) {
  const std::lock_guard guard{mutex_};
  for (auto& [id, entry] : entries_) {
    if (entry.vhost == vhost) entry.since = 0;
  }
}

std::optional<trash_entry> message_trash::find(trash_id id) const {
  const std::lock_guard guard{mutex_};
  const auto found = entries_.find(id);
  return found == entries_.end() ? std::nullopt : std::optional{found->second};
}

void message_trash::for_each(const std::function<void(const trash_entry&)>& visit) const {
  const std::lock_guard guard{mutex_};
  for (const auto& [id, entry] : entries_) visit(entry);
}

std::int64_t message_trash::expiry_of(const trash_entry& entry, const downtime& stops) noexcept {
  const bool is_of_deleted_vhost = entry.since == 0;
  return is_of_deleted_vhost ? 0 : stops.end_of(entry.since, keeping_time.count());
}

std::vector<trash_id> message_trash::due(std::int64_t now, const downtime& stops) const {
  const std::lock_guard guard{mutex_};
  std::vector<trash_id> out;
  for (const auto& [id, entry] : entries_) {
    if (expiry_of(entry, stops) < now || entries_.size() - out.size() > entries_max) out.push_back(id);
  }
  return out;
}

void erase_bin_entry(broker& node, const message_trash::claim& which,
                     std::function<void(result<void>)> done) {
  auto& context = node.context();
  auto entry = context.bin.find(*which);
  if (!entry) return done({});
  const auto vhost = node.find_vhost(entry->vhost);
  const auto where = vhost ? vhost->snapshot() : nullptr;
  const auto* queue = where ? where->find_queue(entry->queue) : nullptr;
  if (queue != nullptr && (*queue)->id == entry->mailbox) {
    const working_port port{**queue};
    if (port->is_proxy()) return done(overloaded(port->described + " is changing its leader: try again"));
    auto answer = [which, done = std::move(done)](const result<repair_outcome>& outcome) {
      done(outcome ? result<void>{} : outcome.error());
    };
    return post_repair(*port, erase_binned{std::move(*entry)}, std::move(answer));
  }
  // The queue is deleted, so that no actor writes for its mailbox any more.
  write_batch erasure;
  for (;;) {
    erasure = {nullptr, entry->mailbox, {}, std::make_shared<outgoing>()};
    erasure.batch.erasures = entry->sequences.take_ranges(message_trash::ranges_at_once).ranges();
    if (entry->sequences.empty()) break;
    context.journal->write(std::exchange(erasure, {}));
  }
  erasure.with->writes.unbinned.push_back(entry->id);
  erasure.when_written = [&context, which, done = std::move(done)] {
    context.bin.remove(*which);
    done({});
  };
  context.journal->write(std::move(erasure));
}

void sweep_bin(broker& node) {
  auto& context = node.context();
  const bool needs_room = context.disk_low;
  std::size_t count = 0;
  for (const auto id : context.bin.due(needs_room ? INT64_MAX : context.now(), context.clock.stops())) {
    const auto claimed = context.bin.claim_entry(id);
    if (!claimed) continue;
    ++count;
    erase_bin_entry(node, *claimed, [](const result<void>&) {});  // the next sweep tries a failed one again
  }
  if (!needs_room || count == 0) return;
  const auto why = "disk space is low, so the trash was emptied: " + std::to_string(count) +
                   (count == 1 ? " action" : " actions") + " can no longer be undone";
  context.log(node_context::severity::warning, why);
  keep_event(context, "bin_erased", "bin", why);
}

}  // namespace posthorn

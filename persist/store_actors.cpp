// The reads of durable actors' records and of supervision events, on any thread.
#include "persist/store.hpp"

#include "base/key_ring.hpp"
#include "persist/replicas/replica_writer.hpp"
#include "persist/replicas/replicas.hpp"
#include "persist/store/actor_reader.hpp"
#include "persist/tables/actor_encryption.hpp"
#include "persist/tables/run_index.hpp"

#include <algorithm>
#include <string>

namespace posthorn {

namespace {

template <class Record>
result<std::vector<Record>> decrypted_records(const key_ring& keys, result<std::vector<Record>> found) {
  if (!found) return found;
  for (auto& one : *found) {
    if (auto r = decrypt_record(keys, one); !r) return r.error();
  }
  return found;
}

}  // namespace

result<std::optional<actor_state>> store::read_state(std::string_view path) const {
  auto found = read_stored_state(path);
  if (!found || !*found) return found;
  if (auto r = decrypt_record(keys(), **found); !r)
    return with_context("the state of actor " + std::string{path} + ": ", r.error());
  return found;
}

result<std::optional<actor_state>> store::read_stored_state(std::string_view path) const {
  result<std::optional<actor_state>> found{std::optional<actor_state>{}};
  mailbox_use logged_use;
  // Memory is read first, because a state leaves it only when the tables have it.
  bool is_removed = false;
  const auto take = [&](const recent_actor& logged) {
    is_removed = logged.is_removed;
    *found = logged.state;
    logged_use = {{}, logged.mailbox, logged.used};
  };
  if (!replicas_->writer().visit_recent_actor(path, take)) {
    const std::lock_guard guard{recent_mutex_};
    if (const auto* const logged = recent_actors_ ? recent_actors_->find(path) : nullptr) take(*logged);
  }
  if (is_removed) return found;
  if (!*found) {
    const auto txn = readers_.begin();
    if (!txn) return txn.error();
    found = tables_.actors.state_of(txn->get(), path);
  }
  if (found && *found && (*found)->mailbox == logged_use.mailbox)
    (*found)->used = std::max((*found)->used, logged_use.used);
  return found;
}

result<sequence> store::used_by_actor(mailbox_id mailbox) const {
  std::string path;
  if (const std::lock_guard guard{recent_mutex_}; recent_actors_) {
    if (const auto* const logged = recent_actors_->find(mailbox)) path = logged->path;
  }
  const auto txn = readers_.begin();
  if (!txn) return txn.error();
  const auto actor = path.empty() ? tables_.actors.actor_of(txn->get(), mailbox) : read_stored_state(path);
  if (!actor) return actor.error();
  return *actor ? (*actor)->used : sequence{};
}

result<actor_reader> store::read_actors(std::string_view path) const {
  if (replicas_->writer().has_shown_turns()) return replicas_->writer().read_actors(path);
  return actor_reader::open(readers_, tables_, recent_mutex_, recent_actors_, path);
}

result<std::vector<std::string>> store::actor_paths(std::string_view prefix, std::string_view after,
                                                    std::size_t count_max) const {
  const auto reader = read_actors();
  if (!reader) return reader.error();
  return reader->select({std::string{prefix}, std::string{after}, count_max}, /*with_forgotten=*/true);
}

result<std::vector<std::string>> store::select_actors(const actor_selection& which) const {
  const auto reader = read_actors();
  if (!reader) return reader.error();
  auto found = reader->select(which, /*with_forgotten=*/false);
  if (!found || which.index.empty()) return found;
  auto hash = hashed_index_value(keys(), which.prefix, which.index, which.value);
  if (!hash) return found;
  // Actors that had no turn since encryption was enabled are still listed under the clear value.
  auto by_hash = which;
  by_hash.value = std::move(*hash);
  const auto more = reader->select(by_hash, /*with_forgotten=*/false);
  if (!more) return more.error();
  found->insert(found->end(), more->begin(), more->end());
  std::sort(found->begin(), found->end());
  // A turn between the two reads may have replaced a clear value.
  found->erase(std::unique(found->begin(), found->end()), found->end());
  found->resize(std::min(found->size(), which.count_max));
  return found;
}

result<std::vector<std::string>> store::scan_index(index_scan scan) const {
  const auto reader = read_actors();
  if (!reader) return reader.error();
  auto found = reader->scan_index(scan);
  auto hash = hashed_index_value(keys(), scan.prefix, scan.index, scan.value);
  if (!found || !hash) return found;
  // As in `select_actors`, some actors may still have the clear value.
  scan.value = std::move(*hash);
  const auto more = reader->scan_index(scan);
  if (!more) return more.error();
  found->insert(found->end(), more->begin(), more->end());
  std::ranges::sort(*found, [&scan](const auto& a, const auto& b) { return scan.precedes(a, b); });
  found->erase(std::unique(found->begin(), found->end()), found->end());
  found->resize(std::min(found->size(), scan.count_max));
  return found;
}

result<run_scan_end> store::scan_runs(const run_scan& scan) const {
  const auto reader = read_actors();
  if (!reader) return reader.error();
  return reader->scan_runs(scan);
}

result<std::vector<actor_entry>> store::read_entries(const entry_range& which) const {
  const auto reader = read_actors(which.path);
  if (!reader) return reader.error();
  return decrypted_records(keys(), reader->entries(which));
}

result<bool> store::has_timer(std::string_view path, std::string_view name) const {
  const auto reader = read_actors(path);
  if (!reader) return reader.error();
  return reader->has_timer(name);
}

result<mailbox_id> store::last_actor_mailbox(mailbox_id below) const {
  const auto reader = read_actors();
  if (!reader) return reader.error();
  return reader->last_mailbox(below);
}

result<std::vector<timer_record>> store::timers_due(std::int64_t until, std::size_t count_max,
                                                    std::int64_t from, std::string_view from_path) const {
  const auto reader = read_actors();
  if (!reader) return reader.error();
  return reader->timers_due(until, count_max, from, from_path);
}

result<std::vector<timer_record>> store::timers_of(std::string_view path, std::size_t count_max) const {
  const auto reader = read_actors(path);
  if (!reader) return reader.error();
  return decrypted_records(keys(), reader->timers(count_max));
}

result<std::optional<std::int64_t>> store::next_timer_due(std::int64_t after) const {
  const auto reader = read_actors();
  if (!reader) return reader.error();
  return reader->next_timer_due(after);
}

result<std::vector<actor_event>> store::read_history(std::string_view path, std::uint64_t from,
                                                     std::size_t count_max) const {
  const auto reader = read_actors(path);
  if (!reader) return reader.error();
  return decrypted_records(keys(), reader->history(from, count_max));
}

result<std::vector<tree_event>> store::read_events(std::uint64_t from, std::size_t count_max) const {
  const auto txn = read_transaction::begin(environment_.get());
  if (!txn) return txn.error();
  auto found = tables_.events.read(txn->handle(), from, count_max);
  if (!found) return found;
  for (auto& one : *found) {
    const auto done = decrypt_record(keys(), one);
    if (done) continue;
    if (!is_unknown_key(done.error())) return done.error();
    one.reason = "(encrypted with a key that this node does not have)";
  }
  return found;
}

}  // namespace posthorn

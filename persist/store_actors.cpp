// The reads of durable actors' records and of supervision events, on any thread.
#include "persist/store.hpp"

#include "base/key_ring.hpp"
#include "persist/replicas/replica_writer.hpp"
#include "persist/replicas/replicas.hpp"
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
  // Memory is read first, because a state leaves it only when the tables have it.
  {
    const std::lock_guard guard{recent_mutex_};
    if (const auto* const logged = recent_.find_state(path)) return std::optional{*logged};
  }
  if (auto unwritten = replicas_->writer().unwritten_state(path)) return unwritten;
  const auto txn = read_transaction::begin(environment_.get());
  if (!txn) return txn.error();
  return tables_.actors.state_of(txn->handle(), path);
}

result<std::vector<std::string>> store::actor_paths(std::string_view prefix, std::string_view after,
                                                    std::size_t count_max) const {
  const auto txn = read_transaction::begin(environment_.get());
  if (!txn) return txn.error();
  return tables_.actors.paths(txn->handle(), prefix, after, count_max);
}

result<std::vector<std::string>> store::select_actors(const actor_selection& which) const {
  const auto txn = read_transaction::begin(environment_.get());
  if (!txn) return txn.error();
  auto found = tables_.actors.select(txn->handle(), which);
  if (!found || which.index.empty()) return found;
  auto hash = hashed_index_value(keys(), which.prefix, which.index, which.value);
  if (!hash) return found;
  // Actors that had no turn since encryption was enabled are still listed under the clear value.
  auto by_hash = which;
  by_hash.value = std::move(*hash);
  const auto more = tables_.actors.select(txn->handle(), by_hash);
  if (!more) return more.error();
  found->insert(found->end(), more->begin(), more->end());
  std::sort(found->begin(), found->end());
  found->resize(std::min(found->size(), which.count_max));
  return found;
}

result<run_scan_end> store::scan_runs(const run_scan& scan) const {
  const auto txn = read_transaction::begin(environment_.get());
  if (!txn) return txn.error();
  return scan_run_index(txn->handle(), tables_.actors.entries().indexes(), scan);
}

result<std::vector<actor_entry>> store::read_entries(const entry_range& which) const {
  const auto txn = read_transaction::begin(environment_.get());
  if (!txn) return txn.error();
  return decrypted_records(keys(), tables_.actors.entries().read(txn->handle(), which));
}

result<bool> store::has_timer(std::string_view path, std::string_view name) const {
  const auto txn = read_transaction::begin(environment_.get());
  if (!txn) return txn.error();
  return tables_.actors.has_timer(txn->handle(), path, name);
}

result<mailbox_id> store::last_actor_mailbox(mailbox_id below) const {
  const auto txn = read_transaction::begin(environment_.get());
  if (!txn) return txn.error();
  return tables_.actors.last_mailbox(txn->handle(), below);
}

result<std::vector<timer_record>> store::timers_due(std::int64_t until, std::size_t count_max,
                                                    std::int64_t from) const {
  const auto txn = read_transaction::begin(environment_.get());
  if (!txn) return txn.error();
  return tables_.actors.timers_due(txn->handle(), until, count_max, from);
}

result<std::vector<timer_record>> store::timers_of(std::string_view path, std::size_t count_max) const {
  const auto txn = read_transaction::begin(environment_.get());
  if (!txn) return txn.error();
  return decrypted_records(keys(), tables_.actors.timers_of(txn->handle(), path, count_max));
}

result<std::optional<std::int64_t>> store::next_timer_due(std::int64_t after) const {
  const auto txn = read_transaction::begin(environment_.get());
  if (!txn) return txn.error();
  return tables_.actors.next_timer_due(txn->handle(), after);
}

result<std::vector<actor_event>> store::read_history(std::string_view path, std::uint64_t from,
                                                     std::size_t count_max) const {
  const auto txn = read_transaction::begin(environment_.get());
  if (!txn) return txn.error();
  return decrypted_records(keys(), tables_.actors.history(txn->handle(), path, from, count_max));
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

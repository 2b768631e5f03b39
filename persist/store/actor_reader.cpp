#include "persist/store/actor_reader.hpp"

#include "persist/store/commit_log.hpp"

#include <algorithm>
#include <functional>
#include <iterator>

namespace posthorn {

result<actor_reader> actor_reader::open(reader_pool& readers, const store_tables& tables, std::mutex& mutex,
                                        const std::shared_ptr<recent_actors>& recent, std::string_view path) {
  actor_reader out{tables.actors, mutex, path};
  // Memory comes first, because a turn leaves it only when the tables have it.
  if (const std::lock_guard guard{mutex}; recent) out.keep(recent);
  auto txn = readers.begin();
  if (!txn) return txn.error();
  out.txn_ = std::move(*txn);
  if (!out.recent_) return out;
  const auto epoch = read_log_epoch(out.txn_.get(), tables.meta);
  if (!epoch) return epoch.error();
  if (*epoch != out.recent_->epoch()) {
    out.actor_ = nullptr;
    out.recent_.reset();
  }
  return out;
}

// Under the lock, the tables cannot have a turn that `recent` lacks.
result<actor_reader> actor_reader::open_with_replicas(reader_pool& readers, const store_tables& tables,
                                                      std::mutex& mutex,
                                                      const std::shared_ptr<recent_actors>& recent,
                                                      std::string_view path) {
  actor_reader out{tables.actors, mutex, path};
  std::unique_lock lock{mutex};
  if (recent) out.keep(recent);
  if (!out.recent_) lock.unlock();
  auto txn = readers.begin();
  if (!txn) return txn.error();
  out.txn_ = std::move(*txn);
  return out;
}

void actor_reader::keep(const std::shared_ptr<recent_actors>& recent) {
  actor_ = recent->find(path_);
  if (actor_ != nullptr || path_.empty()) recent_ = recent;
}

// `stored(count)` reads the first records of the tables. It is repeated with a higher count if too many are hidden.
template <class Stored, class IsHidden, class Logged, class Key, class Order>
auto actor_reader::merged(std::size_t count_max, Stored stored, IsHidden is_hidden, Logged logged, Key key,
                          Order order) const {
  for (auto count = count_max;; count *= 4) {
    auto found = stored(count);
    if (!found || !recent_) return found;
    const bool has_more = found->size() == count;
    std::unique_lock lock{mutex_};
    recent_->count_skipped(std::erase_if(*found, is_hidden));
    if (has_more && found->size() < count_max) continue;
    auto added = logged();
    lock.unlock();
    const auto middle = found->insert(found->end(), std::make_move_iterator(added.begin()),
                                      std::make_move_iterator(added.end()));
    std::ranges::inplace_merge(*found, middle, order, key);
    found->resize(std::min(found->size(), count_max));
    return found;
  }
}

// Reads the tables, and jumps over erased prefixes. A map that was cleared may have had millions of entries.
result<std::vector<actor_entry>> actor_reader::kept_entries(const entry_range& which) const {
  constexpr std::size_t page_size = 1024;
  std::unique_lock lock{mutex_};
  const recent_actor erased{.erased_prefixes = actor_->erased_prefixes};
  lock.unlock();
  if (erased.erased_prefixes.empty()) return tables_.entries().read(txn_.get(), which);
  std::vector<actor_entry> out;
  auto from = erased.first_kept_key(std::string{std::max(which.prefix, which.from)});
  while (from && out.size() < which.count_max) {
    const auto count = std::min(which.count_max - out.size(), page_size);
    auto page = tables_.entries().read(txn_.get(), {path_, which.prefix, *from, count});
    if (!page) return page;
    from = page->size() == count ? erased.first_kept_key(page->back().key + '\0') : std::nullopt;
    for (auto& one : *page) {
      if (!erased.hides_entry(one.key)) out.push_back(std::move(one));
    }
  }
  return out;
}

result<std::vector<actor_entry>> actor_reader::entries(entry_range which) const {
  which.path = path_;
  if (actor_ == nullptr) return tables_.entries().read(txn_.get(), which);
  const auto stored = [&](std::size_t count) {
    return kept_entries({path_, which.prefix, which.from, count});
  };
  return merged(
      which.count_max, stored, [this](const actor_entry& one) { return actor_->hides_entry(one.key); },
      [&] { return actor_->list_entries(which); }, &actor_entry::key);
}

result<bool> actor_reader::has_timer(std::string_view name) const {
  if (actor_ != nullptr) {
    const std::lock_guard guard{mutex_};
    if (const auto found = actor_->timers.find(name); found != actor_->timers.end())
      return found->second.has_value();
    if (actor_->has_cancelled_all) return false;
  }
  return tables_.has_timer(txn_.get(), path_, name);
}

result<std::vector<timer_record>> actor_reader::timers(std::size_t count_max) const {
  const auto stored = [this](std::size_t count) { return tables_.timers_of(txn_.get(), path_, count); };
  if (actor_ == nullptr) return stored(count_max);
  return merged(
      count_max, stored, [this](const timer_record& one) { return actor_->hides_timer(one.name); },
      [&] { return actor_->list_timers(count_max); }, &timer_record::name);
}

result<std::vector<actor_event>> actor_reader::history(std::uint64_t from, std::size_t count_max) const {
  if (actor_ == nullptr) return tables_.history(txn_.get(), path_, from, count_max);
  const auto stored = [&](std::size_t count) {
    std::unique_lock lock{mutex_};
    const auto first = std::max(from, actor_->last_pruned.value_or(0));
    lock.unlock();
    return tables_.history(txn_.get(), path_, first, count);
  };
  return merged(
      count_max, stored, [this](const actor_event& one) { return actor_->hides_event(one.number); },
      [&] { return actor_->list_events(from, count_max); }, &actor_event::number);
}

result<std::vector<std::string>> actor_reader::select(const actor_selection& which,
                                                      bool with_forgotten) const {
  const auto stored = [&](std::size_t count) {
    if (with_forgotten) return tables_.paths(txn_.get(), which.prefix, which.after, count);
    auto page = which;
    page.count_max = count;
    return tables_.select(txn_.get(), page);
  };
  const auto is_hidden = [&, key = actor_entry::index_tag + which.index](const std::string& path) {
    const auto* const actor = recent_->find(path);
    return actor != nullptr && (which.index.empty() ? actor->hides_state() : actor->hides_entry(key));
  };
  return merged(
      which.count_max, stored, is_hidden, [&] { return recent_->select(which, with_forgotten); },
      std::identity{});
}

result<std::vector<std::string>> actor_reader::scan_index(const index_scan& scan) const {
  const auto stored = [&](std::size_t count) {
    auto page = scan;
    page.count_max = count;
    return tables_.entries().positions_in_index(txn_.get(), page);
  };
  const auto is_hidden = [&, key = actor_entry::index_tag + scan.index](const std::string& position) {
    const auto* const actor = recent_->find(scan.prefix + position.substr(scan.sort_key_size));
    return actor != nullptr && actor->hides_entry(key);
  };
  return merged(
      scan.count_max, stored, is_hidden, [&] { return recent_->scan_index(scan); }, std::identity{},
      [&scan](const std::string& a, const std::string& b) { return scan.precedes(a, b); });
}

result<run_scan_end> actor_reader::scan_runs(const run_scan& scan) const {
  changed_runs changed;
  if (recent_) {
    const std::lock_guard guard{mutex_};
    for (const auto& [path, actor] : recent_->all()) {
      if (!path.starts_with(scan.prefix) || !actor.hides_entry(run_index_key)) continue;
      auto& value = changed[actor.path.substr(scan.prefix.size())];
      if (const auto entry = actor.entries.find(run_index_key); entry != actor.entries.end())
        value = entry->second;
    }
    recent_->count_skipped(recent_->all().size());
  }
  return scan_run_index(txn_.get(), tables_.entries().indexes(), scan, changed);
}

result<mailbox_id> actor_reader::last_mailbox(mailbox_id below) const {
  for (auto end = below;;) {
    auto last = tables_.last_mailbox(txn_.get(), end);
    if (!last || !recent_) return last;
    end = *last;
    const std::lock_guard guard{mutex_};
    if (const auto* const owner = recent_->find(end);
        owner != nullptr && (owner->is_removed || owner->mailbox != end))
      continue;
    for (const auto& [path, actor] : recent_->all()) {
      if (actor.state && actor.mailbox < below) end = std::max(end, actor.mailbox);
    }
    return end;
  }
}

result<std::vector<timer_record>> actor_reader::timers_due(std::int64_t until, std::size_t count_max,
                                                           std::int64_t from,
                                                           std::string_view from_path) const {
  const auto is_hidden = [this](const timer_record& one) {
    const auto* const actor = recent_->find(one.path);
    return actor != nullptr && actor->hides_timer(one.name);
  };
  return merged(
      count_max,
      [&](std::size_t count) { return tables_.timers_due(txn_.get(), until, count, from, from_path); },
      is_hidden, [&] { return recent_->timers_due(until, count_max, from, from_path); }, timer_order);
}

result<std::optional<std::int64_t>> actor_reader::next_timer_due(std::int64_t after) const {
  if (!recent_ || after == INT64_MAX) return tables_.next_timer_due(txn_.get(), after);
  const auto next = timers_due(INT64_MAX, 1, std::max<std::int64_t>(after + 1, 0));
  if (!next) return next.error();
  return next->empty() ? std::nullopt : std::optional{next->front().due};
}

}  // namespace posthorn

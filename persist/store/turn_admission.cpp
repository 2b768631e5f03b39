#include "persist/store/turn_admission.hpp"

#include <algorithm>

namespace posthorn {

bool turn_admission::accepts(const atomic_writes& turn) {
  for (const auto& one : turn.states) {
    // The tables would apply a removal before the turn's other states.
    if ((one.forget && turn.states.size() != 1) || !accepts_state(one)) return false;
  }
  const auto can_replace = [this](const auto& one) { return can_write(one); };
  if (!std::ranges::all_of(turn.timers, can_replace) || !std::ranges::all_of(turn.entries, can_replace))
    return false;
  return std::ranges::all_of(turn.uses,
                             [this](const mailbox_use& one) { return owns(one.path, one.mailbox); });
}

bool turn_admission::accepts_state(const state_write& write) {
  const auto& now = write.now;
  if (!write.forget)
    return (!write.is_update && create(now.path, now.mailbox)) || owns(now.path, now.mailbox);
  if (!owns(now.path, now.mailbox) || !erases_few(now.path, {}) ||
      !tables_.state_of(transaction(), now.path) || !can_cancel_timers(now.path))
    return false;
  owners_[now.mailbox] = {};
  return true;
}

// The tables read the timer or index value that a turn replaces. A damaged one would keep the log from being emptied.
bool turn_admission::can_write(const timer_write& write) {
  const auto& timer = write.timer;
  const auto* const logged = find_logged(timer.path);
  if (created_.contains(timer.path) || (logged != nullptr && logged->hides_timer(timer.name))) return true;
  if (timer.name.empty()) return can_cancel_timers(timer.path);
  return transaction() != nullptr && tables_.has_timer(transaction(), timer.path, timer.name).has_value();
}

bool turn_admission::can_write(const entry_write& write) {
  const auto& key = write.entry.key;
  if (write.what == entry_write::action::erase_prefix) return erases_few(write.path, key);
  if (!key.starts_with(actor_entry::index_tag) || created_.contains(write.path)) return true;
  if (const auto* const logged = find_logged(write.path); logged != nullptr && logged->hides_entry(key))
    return true;
  return transaction() != nullptr &&
         tables_.entries().read(transaction(), {write.path, key, {}, 1}).has_value();
}

bool turn_admission::can_cancel_timers(std::string_view path) {
  if (transaction() == nullptr) return false;
  const auto timers = tables_.timers_of(transaction(), path, erased_max + 1);
  return timers && timers->size() <= erased_max;
}

const recent_actor* turn_admission::find_logged(std::string_view path) const {
  return recent_ != nullptr ? recent_->find(path) : nullptr;
}

bool turn_admission::owns(std::string_view path, mailbox_id mailbox) {
  if (const auto found = owners_.find(mailbox); found != owners_.end()) return found->second == path;
  if (const auto* const logged = recent_ != nullptr ? recent_->find(mailbox) : nullptr)
    return !logged->is_removed && logged->path == path;
  auto* const txn = transaction();
  if (txn == nullptr) return false;
  const auto stored = tables_.path_of(txn, mailbox);
  return stored && *stored == path;
}

// The path and the mailbox of a removed actor count as taken until the tables have the removal.
bool turn_admission::create(std::string_view path, mailbox_id mailbox) {
  if (owners_.contains(mailbox) || (recent_ != nullptr && recent_->find(mailbox) != nullptr)) return false;
  const auto* const logged = find_logged(path);
  if (logged != nullptr && logged->mailbox != mailbox_id{}) return false;
  auto* const txn = transaction();
  if (txn == nullptr || !tables_.are_unused(txn, path, mailbox) || !created_.insert(path).second)
    return false;
  owners_.emplace(mailbox, path);
  return true;
}

// Readers have to skip each erased entry of the tables, and compare it with each erased prefix.
bool turn_admission::erases_few(std::string_view path, std::string_view prefix) {
  const auto* const logged = find_logged(path);
  auto* const txn = transaction();
  if (txn == nullptr || (logged != nullptr && logged->erased_prefixes.size() >= erased_max)) return false;
  const auto count = tables_.entries().count(txn, {path, prefix, {}, erased_max + 1});
  if (!count || *count > erased_max) return false;
  if (!prefix.empty() && !prefix.starts_with(actor_entry::index_tag)) return true;
  const std::string indexes{actor_entry::index_tag};
  return tables_.entries().read(txn, {path, indexes}).has_value();
}

MDB_txn* turn_admission::transaction() {
  const auto& begun = txn_ ? *txn_ : txn_.emplace(readers_.begin());
  return begun ? begun->get() : nullptr;
}

}  // namespace posthorn

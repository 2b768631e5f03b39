#include "persist/store/turn_admission.hpp"

#include <algorithm>

namespace posthorn {

bool turn_admission::accepts(const atomic_writes& turn) {
  for (const auto& one : turn.states) {
    // The tables would apply a removal before the turn's other states.
    if ((one.forget && turn.states.size() != 1) || !accepts_state(one)) return false;
  }
  for (const auto& one : turn.entries) {
    if (one.what == entry_write::action::erase_prefix && !erases_few(one.path, one.entry.key)) return false;
  }
  return std::ranges::all_of(turn.uses,
                             [this](const mailbox_use& one) { return owns(one.path, one.mailbox); });
}

bool turn_admission::accepts_state(const state_write& write) {
  const auto& now = write.now;
  if (!write.forget)
    return (!write.is_update && create(now.path, now.mailbox)) || owns(now.path, now.mailbox);
  if (!owns(now.path, now.mailbox) || !erases_few(now.path, {})) return false;
  owners_[now.mailbox] = {};
  return true;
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
  const auto* const logged = recent_ != nullptr ? recent_->find(path) : nullptr;
  if (logged != nullptr && logged->mailbox != mailbox_id{}) return false;
  auto* const txn = transaction();
  if (txn == nullptr || !tables_.are_unused(txn, path, mailbox) || !created_.insert(path).second)
    return false;
  owners_.emplace(mailbox, path);
  return true;
}

// Readers have to skip each erased entry of the tables, and compare it with each erased prefix.
bool turn_admission::erases_few(std::string_view path, std::string_view prefix) {
  constexpr std::size_t erased_max = 64;
  const auto* const logged = recent_ != nullptr ? recent_->find(path) : nullptr;
  auto* const txn = transaction();
  if (txn == nullptr || (logged != nullptr && logged->erased_prefixes.size() >= erased_max)) return false;
  const auto count = tables_.entries().count(txn, {path, prefix, {}, erased_max + 1});
  return count && *count <= erased_max;
}

MDB_txn* turn_admission::transaction() {
  const auto& begun = txn_ ? *txn_ : txn_.emplace(readers_.begin());
  return begun ? begun->get() : nullptr;
}

}  // namespace posthorn

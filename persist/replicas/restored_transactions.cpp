#include "persist/replicas/restored_transactions.hpp"

#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/queue/transaction_records.hpp"
#include "persist/tables/replica_tables.hpp"

#include <algorithm>
#include <map>
#include <set>

namespace posthorn {

namespace {

bool proves_commit(const transaction_record& record) noexcept {
  if (const auto* slot = std::get_if<slot_record>(&record)) return slot->is == transaction_outcome::committed;
  const auto* part = std::get_if<part_record>(&record);
  return part == nullptr || part->is_committed;
}

result<void> add_journal_records(MDB_txn* txn, const store_tables& tables, group_id group,
                                 std::vector<mailbox_record>& out) {
  const auto stored = replica_tables{txn, tables}.records(receipts_of(group));
  if (!stored) return stored.error();
  for (const auto& [key, value] : *stored) {
    if (is_transaction_key(key)) out.push_back({receipts_of(group), key, value});
  }
  return {};
}

}  // namespace

bool is_transaction_record(const mailbox_record& record) noexcept {
  return is_between_journals(record.of) && is_transaction_key(record.key);
}

result<std::vector<mailbox_record>> committed_parts(std::span<const mailbox_record> all) {
  std::set<transaction_id> committed;
  std::map<std::string, part_record> parts;
  for (const auto& one : all) {
    const auto record = read_transaction_record(one.key, one.value);
    if (!record) return record.error();
    if (proves_commit(*record)) committed.insert(std::visit([](const auto& any) { return any.id; }, *record));
    const auto* const part = std::get_if<part_record>(&*record);
    if (part == nullptr) continue;
    const auto [joined, is_first] = parts.try_emplace(one.key, *part);
    auto& queues = joined->second.queues;
    if (!is_first) queues.insert(queues.end(), part->queues.begin(), part->queues.end());
  }
  std::vector<mailbox_record> out;
  for (auto& [key, part] : parts) {
    part.is_committed = committed.contains(part.id);
    if (part.is_committed)
      out.push_back({receipts_of({}), key, value_of(transaction_record{std::move(part)})});
  }
  return out;
}

result<void> resolve_restored_transactions(write_transaction& txn, const store_tables& tables) {
  auto groups = replica_tables{txn.handle(), tables}.indices();
  if (!groups) return groups.error();
  groups->try_emplace(group_id{});
  std::vector<mailbox_record> all;
  for (const auto& [group, index] : *groups) {
    if (auto r = add_journal_records(txn.handle(), tables, group, all); !r) return r;
  }
  const auto kept = committed_parts(all);
  if (!kept) return kept.error();
  const auto is_same = [](const mailbox_record& a, const mailbox_record& b) {
    return a.of == b.of && a.key == b.key && a.value == b.value;
  };
  if (std::ranges::equal(all, *kept, is_same)) return {};
  for (const auto& one : all) {
    if (auto r = put_mailbox_record(txn, tables, {one.of, one.key, {}}); !r) return r;
  }
  for (const auto& one : *kept) {
    if (auto r = put_mailbox_record(txn, tables, one); !r) return r;
  }
  return {};
}

result<void> renumber_in_transactions(write_transaction& txn, const store_tables& tables, mailbox_id from,
                                      mailbox_id to) {
  std::vector<mailbox_record> all;
  if (auto r = add_journal_records(txn.handle(), tables, {}, all); !r) return r;
  for (const auto& one : all) {
    auto record = read_transaction_record(one.key, one.value);
    if (!record) return record.error();
    auto* const part = std::get_if<part_record>(&*record);
    if (part == nullptr) continue;
    const auto found = std::ranges::find(part->queues, from, &queue_answers::queue);
    if (found == part->queues.end()) continue;
    found->queue = to;
    if (auto r = put_mailbox_record(txn, tables, {one.of, one.key, value_of(*record)}); !r) return r;
  }
  return {};
}

}  // namespace posthorn

// A succession takes constant time, because it only stores a record. The rows that name the replaced group are
// relabeled later, in slices. Until then, readers resolve them through the record.
//
// A mailbox is resolved through the path of its actor. So a write that may add or remove a member, or change the
// actor of a mailbox, first relabels their rows. An actor's mailbox is relabeled no later than its path.
#include "persist/replicas/group_succession.hpp"

#include "mailbox/message/outbox_ids.hpp"
#include "persist/replicas/replica_transaction.hpp"
#include "persist/tables/name_rows.hpp"

#include <algorithm>

namespace posthorn {

namespace {

result<std::vector<std::string>> first_rows(const replica_tables& tables, group_id label, replica_key kind,
                                            std::string_view from, std::size_t count_max) {
  std::vector<std::string> out;
  const auto listed = tables.each_row(label, kind, from, [&](std::string_view member, auto) {
    out.emplace_back(member);
    return out.size() < count_max;
  });
  if (!listed) return listed.error();
  return out;
}

std::string succession_key(group_id replaced) {
  return key_under(0, replica_key::succession, replaced.value);
}

}  // namespace

result<bool> replica_transaction::pass_on(const group_succession& plan, std::size_t count_max) {
  expects(!plan.to.successors.empty(), "a group has a successor");
  if (auto r = pass_names_on(plan); !r) return r.error();
  const auto is_ready = plan.is_partial ? relabel_for(plan, count_max) : result<bool>{true};
  if (!is_ready) return is_ready;
  if (auto r = *is_ready ? pass_outboxes_on(plan) : result<void>{}; !r) return r.error();
  for (const auto& successor : plan.to.successors) {
    if (auto r = write_index(successor.id, *is_ready ? 1 : 0); !r) return r.error();
  }
  if (auto r = write_index(plan.from, 0); !r) return r.error();
  if (plan.is_partial) return is_ready;
  if (auto r = put_replica_record(txn_, tables_.group_members, succession_key(plan.from), plan.to.encoded());
      !r)
    return r.error();
  successions_.reset();
  return true;
}

// The names of ended runs stay where they are. Each successor gets its part of their range, and the rest is erased.
result<void> replica_transaction::pass_names_on(const group_succession& plan) {
  std::vector<name_range> ranges;
  const auto listed = read().each_row(plan.from, replica_key::path, name_range::path_prefix,
                                      [&ranges](std::string_view member, auto) {
                                        auto range = name_range::of_path(member);
                                        if (!range) return false;
                                        ranges.push_back(std::move(*range));
                                        return true;
                                      });
  if (!listed) return listed;
  auto successors = plan.to.successors;
  std::ranges::sort(successors, {}, [](const auto& one) { return one.range.first; });
  for (const auto& range : ranges) {
    const auto path_of = [&range](std::int64_t first, std::int64_t last) {
      return name_range{range.kind, {static_cast<std::uint32_t>(first), static_cast<std::uint32_t>(last)}}
          .path();
    };
    std::int64_t next = range.positions.first;
    const auto erase_up_to = [&](std::int64_t last) {
      return next <= last ? tables_.actors.entries().erase(txn_, {path_of(next, last)}) : result<void>{};
    };
    for (const auto& one : successors) {
      const std::int64_t first = std::max(one.range.first, range.positions.first);
      const std::int64_t last = std::min(one.range.last, range.positions.last);
      if (last < first || !plan.to.keys.contains(range.kind)) continue;
      if (auto r = erase_up_to(first - 1); !r) return r;
      if (auto r = add_member(key_under(one.id.value, replica_key::path, path_of(first, last))); !r) return r;
      next = last + 1;
    }
    if (auto r = erase_up_to(range.positions.last); !r) return r;
    const auto row = key_under(plan.from.value, replica_key::path, range.path());
    if (auto r = txn_.erase(tables_.group_members, as_key(row)); !r) return r;
  }
  return {};
}

// The plan is not stored: after a crash, the node may found other successors, or none.
result<bool> replica_transaction::relabel_for(const group_succession& plan, std::size_t count_max) {
  if (auto r = load_successions(); !r) return r.error();
  if (successions_->records.empty()) return relabel_rows({{{plan.from, plan.to}}}, plan.from, count_max);
  // Rows of earlier groups may belong to this one.
  if (auto r = relabel(count_max); !r) return r.error();
  return false;
}

// The oldest record is first, because its rows may need the later records.
result<void> replica_transaction::relabel(std::size_t count_max) {
  if (auto r = load_successions(); !r || successions_->records.empty()) return r;
  const auto oldest = successions_->records.begin()->first;
  const auto is_done = relabel_rows(*successions_, oldest, count_max);
  if (!is_done) return is_done.error();
  if (!*is_done) return {};
  successions_.reset();
  return txn_.erase(tables_.group_members, as_key(succession_key(oldest)));
}

// Returns true if no row of an actor or of its mailbox is left.
result<bool> replica_transaction::relabel_rows(const stored_successions& known, group_id label,
                                               std::size_t count_max) {
  const auto mailboxes = first_rows(read(), label, replica_key::mailbox, {}, count_max);
  if (!mailboxes) return mailboxes.error();
  std::size_t count = 0;
  for (const auto& key : *mailboxes) {
    const mailbox_id mailbox{id_key::read(as_key(key))};
    if (mailbox >= first_between_journals) break;
    if (auto r = relabel_mailbox(known, label, mailbox); !r) return r.error();
    ++count;
  }
  if (count == count_max) return false;
  const auto paths = first_rows(read(), label, replica_key::path, {}, count_max - count);
  if (!paths) return paths.error();
  for (const auto& path : *paths) {
    if (auto r = relabel_path(known, label, path); !r) return r.error();
  }
  return count + paths->size() < count_max;
}

result<void> replica_transaction::relabel_mailbox(const stored_successions& known, group_id label,
                                                  mailbox_id mailbox) {
  const auto path = tables_.actors.path_of(txn_.handle(), mailbox);
  if (!path) return path.error();
  const auto to = *path ? known.group_of(label, **path) : group_id{};
  return to != group_id{} ? move_mailbox(label, to, mailbox)
                          : erase_mailbox_rows(label, mailbox, {{0}, sequence_end});
}

result<void> replica_transaction::relabel_path(const stored_successions& known, group_id label,
                                               std::string_view path) {
  const auto to = known.group_of(label, path);
  auto done = to != group_id{} ? add_member(key_under(to.value, replica_key::path, path))
                               : tables_.actors.erase(txn_, path);
  if (!done) return done;
  return txn_.erase(tables_.group_members, as_key(key_under(label.value, replica_key::path, path)));
}

result<void> replica_transaction::move_mailbox(group_id from, group_id to, mailbox_id mailbox) {
  for (const auto kind : {replica_key::listed, replica_key::mailbox}) {
    if (auto r = txn_.erase(tables_.group_members, as_key(key_under(from.value, kind, mailbox.value))); !r)
      return r;
  }
  if (auto r = add_member(key_under(to.value, replica_key::mailbox, mailbox.value)); !r) return r;
  return write_standing(to, mailbox, {});
}

// Each successor gets all receipts, because a parcel that the old group took may have had letters for any.
result<void> replica_transaction::pass_outboxes_on(const group_succession& plan) {
  auto records = read().records(receipts_of(plan.from));
  if (!records) return records.error();
  const bool is_sealed = records->erase(std::string{seal_key}) != 0;
  for (const auto& successor : plan.to.successors) {
    const auto receipts = receipts_of(successor.id);
    for (const auto& [key, value] : *records) {
      if (auto r = put_mailbox_record(txn_, tables_, {receipts, key, value}); !r) return r;
    }
    if (auto r = write_standing(successor.id, receipts, {}); !r) return r;
  }
  const auto mailboxes = first_rows(read(), plan.from, replica_key::mailbox,
                                    as_text(id_key{first_between_journals.value}), SIZE_MAX);
  if (!mailboxes) return mailboxes.error();
  for (const auto& key : *mailboxes) {
    const mailbox_id mailbox{id_key::read(as_key(key))};
    // The outboxes of a sealed group are empty, but its replicas may differ in which of them still exist.
    const bool keeps = !is_sealed && is_between_journals(mailbox) && mailbox != receipts_of(plan.from);
    auto moved = keeps ? move_mailbox(plan.from, plan.to.successors.front().id, mailbox)
                       : erase_mailbox_rows(plan.from, mailbox, {{0}, sequence_end});
    if (!moved) return moved;
  }
  return {};
}

// --- before a write -----------------------------------------------------------------------------------------------

result<void> replica_transaction::load_successions() {
  if (successions_) return {};
  auto stored = read().successions();
  if (!stored) return stored.error();
  successions_ = std::move(*stored);
  return {};
}

result<void> replica_transaction::claim_mailbox(mailbox_id mailbox) {
  if (auto r = load_successions(); !r || successions_->records.empty()) return r;
  const auto standing = read().standing(mailbox);
  if (!standing) return standing.error();
  if (!successions_->is_replaced(standing->group)) return {};
  return relabel_mailbox(*successions_, standing->group, mailbox);
}

result<void> replica_transaction::claim_actor(group_id group, std::string_view path) {
  if (auto r = load_successions(); !r) return r;
  for (const auto label : successions_->ancestors_of(group)) {
    const auto row =
        find(txn_.handle(), tables_.group_members, as_key(key_under(label.value, replica_key::path, path)));
    if (!row) return row.error();
    if (!*row) continue;
    // A damaged state must not stop the write that replaces or erases it.
    const auto state = tables_.actors.state_of(txn_.handle(), path);
    if (!state && state.error().code != errc::corrupted) return state.error();
    if (auto r = state && *state ? claim_mailbox((*state)->mailbox) : result<void>{}; !r) return r;
    return relabel_path(*successions_, label, path);
  }
  return {};
}

}  // namespace posthorn

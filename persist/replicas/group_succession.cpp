#include "persist/replicas/group_succession.hpp"

#include "mailbox/message/outbox_ids.hpp"
#include "persist/replicas/replica_transaction.hpp"

#include <algorithm>

namespace posthorn {

namespace {

result<std::vector<std::string>> first_members(const replica_tables& tables, group_id group, replica_key kind,
                                               std::size_t count_max) {
  std::vector<std::string> out;
  const auto listed = tables.each_member(group, kind, {}, [&](std::string_view member, auto) {
    out.emplace_back(member);
    return out.size() < count_max;
  });
  if (!listed) return listed.error();
  return out;
}

}  // namespace

// An actor leaves the list of the old group in the transaction that moves it, so a crash only repeats a call.
result<bool> replica_transaction::pass_on(const group_succession& plan, std::size_t count_max) {
  expects(!plan.successors.empty(), "a group has a successor");
  const auto paths = first_members(read(), plan.from, replica_key::path, count_max);
  if (!paths) return paths.error();
  for (const auto& path : *paths) {
    if (auto r = pass_actor_on(plan, path); !r) return r.error();
  }
  const bool is_last = paths->size() < count_max;
  if (auto r = is_last ? pass_rest_on(plan) : result<void>{}; !r) return r.error();
  for (const auto successor : plan.successors) {
    if (auto r = write_index(successor, is_last ? 1 : 0); !r) return r.error();
  }
  if (auto r = write_index(plan.from, 0); !r) return r.error();
  return is_last;
}

result<void> replica_transaction::pass_actor_on(const group_succession& plan, const std::string& path) {
  const auto to = plan.group_of(path);
  if (std::find(plan.successors.begin(), plan.successors.end(), to) == plan.successors.end())
    return erase_actor(plan.from, path);
  const auto state = tables_.actors.state_of(txn_.handle(), path);
  if (!state) return state.error();
  if (auto r = *state ? pass_mailbox_on(plan.from, to, (*state)->mailbox) : result<void>{}; !r) return r;
  if (auto r = add_member(key_under(to.value, replica_key::path, path)); !r) return r;
  return txn_.erase(tables_.group_members, as_key(key_under(plan.from.value, replica_key::path, path)));
}

result<void> replica_transaction::pass_mailbox_on(group_id from, group_id to, mailbox_id mailbox) {
  for (const auto kind : {replica_key::listed, replica_key::mailbox}) {
    if (auto r = txn_.erase(tables_.group_members, as_key(key_under(from.value, kind, mailbox.value))); !r)
      return r;
  }
  if (auto r = add_member(key_under(to.value, replica_key::mailbox, mailbox.value)); !r) return r;
  return write_standing(to, mailbox, {});
}

// Each successor gets all receipts, because a parcel that the old group took may have had letters for any.
result<void> replica_transaction::pass_rest_on(const group_succession& plan) {
  auto records = read().records(receipts_of(plan.from));
  if (!records) return records.error();
  const bool is_sealed = records->erase(std::string{seal_key}) != 0;
  for (const auto successor : plan.successors) {
    for (const auto& [key, value] : *records) {
      if (auto r = put_mailbox_record(txn_, tables_, {receipts_of(successor), key, value}); !r) return r;
    }
    if (auto r = write_standing(successor, receipts_of(successor), {}); !r) return r;
  }
  const auto mailboxes = first_members(read(), plan.from, replica_key::mailbox, SIZE_MAX);
  if (!mailboxes) return mailboxes.error();
  for (const auto& key : *mailboxes) {
    const mailbox_id mailbox{id_key::read(as_key(key))};
    // The outboxes of a sealed group are empty, but its replicas may differ in which of them still exist.
    const bool keeps = !is_sealed && is_between_journals(mailbox) && mailbox != receipts_of(plan.from);
    auto moved = keeps ? pass_mailbox_on(plan.from, plan.successors.front(), mailbox)
                       : erase_mailbox(plan.from, mailbox);
    if (!moved) return moved;
  }
  return {};
}

}  // namespace posthorn

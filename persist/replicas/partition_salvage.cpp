#include "persist/replicas/partition_salvage.hpp"

#include "persist/replicas/replica_writer.hpp"
#include "persist/segments/topic_mailboxes.hpp"

namespace posthorn {

namespace {

struct salvaged_writes {
  mailbox_id to;
  atomic_writes writes{};

  void add(const log_change& log) { writes.logs.emplace_back(log.to_write()).partition = to; }
  void add(const std::string& key, const std::string& value) {
    if (!is_record_of_raft_group(key, value)) writes.records.push_back({to, key, value});
  }
  // A feed does not advance with a batch whose messages may never be committed. It sends them again.
  void add(const carried_batch& batch, mailbox_id from) {
    for (const auto& log : batch.logs) {
      if (log.partition == from) add(log);
    }
    for (const auto& one : batch.with.records) {
      if (one.of == from && (batch.messages.empty() || !one.key.starts_with(feed_record_prefix)))
        add(one.key, one.value);
    }
  }
};

}  // namespace

result<atomic_writes> salvage_partition(store& in, mailbox_id from, group_id group, mailbox_id to,
                                        std::span<const std::shared_ptr<const std::string>> tail,
                                        std::uint64_t tail_end) {
  auto& writer = in.replicas().writer();
  if (auto r = writer.copy_partition(from, group, to); !r) return r.error();
  const auto old_group = in.replicas().group_of(from);
  if (!old_group) return old_group.error();
  salvaged_writes out{to};
  const auto stored = writer.snapshot([&](const replica_writer::group_map& groups) {
    const auto old = groups.find(*old_group);
    if (old == groups.end()) return;
    // The old group has found a majority again, and has applied more than the tail.
    if (old->second.applied_index() > tail_end) tail = {};
    const auto its = old->second.mailboxes().find(from);
    if (its == old->second.mailboxes().end()) return;
    for (const auto& log : its->second.delta.logs) out.add(*log);
    for (const auto& [key, value] : its->second.delta.records) out.add(key, value);
  });
  if (!stored) return stored.error();
  for (const auto& bytes : tail) {
    const auto change = decode_change(bytes, 0);
    if (!change) return change.error();
    for (const auto& batch : change->batches) out.add(batch, from);
  }
  return std::move(out.writes);
}

}  // namespace posthorn

#include "cluster/standby/promotion.hpp"

#include "access/access_record.hpp"
#include "broker/interfaces/causal_stamps.hpp"
#include "cluster/consensus/cluster_directory.hpp"
#include "cluster/consensus/member_table.hpp"
#include "cluster/consensus/schema_replica.hpp"
#include "cluster/schema/schema_codec.hpp"
#include "cluster/standby/causal_cut.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/queue/stream_gap.hpp"
#include "mailbox/routing/queue_arguments.hpp"
#include "persist/lmdb/file_system.hpp"
#include "persist/replicas/group_change.hpp"
#include "persist/replicas/replica_writer.hpp"

#include <algorithm>
#include <array>
#include <map>
#include <set>
#include <vector>

namespace posthorn::cluster {
namespace {

struct replayed_schema {
  member_table table;
  schema value;
};

result<void> replay_entry(const group_entry& entry, replayed_schema& into) {
  const auto events = into.table.apply(entry);
  if (!events) return events.error();
  auto index = events->first_index;
  std::optional<node_number> successor;
  if (const auto& who = events->started) {
    successor = who->number;
    into.value.on_started(index++, who->number, {who->keeps_queues, who->store.value, who->is_standby},
                          who->is_promoted, who->is_torn);
  }
  for (const auto& gone : events->removed) into.value.on_removed(index++, gone.number, successor);
  for (const auto& bytes : events->changes) {
    const auto change = decode_change(bytes);
    if (!change) return change.error();
    into.value.apply(index++, *change, events->from);
  }
  return {};
}

// The end of the log may define groups of which neither the store nor their own logs know yet.
result<replayed_schema> replay_schema(const group_state& log) {
  replayed_schema made;
  if (log.snapshot && log.snapshot->index != 0) {
    const auto rest = made.table.restore(log.snapshot->data);
    if (!rest) return rest.error();
    auto restored = decode_schema(*rest);
    if (!restored) return restored.error();
    made.value = std::move(*restored);
  }
  for (const auto& entry : log.entries) {
    if (const auto replayed = replay_entry(*entry, made); !replayed) return replayed.error();
  }
  return made;
}

std::uint64_t end_of_log(const group_state& log) {
  return (log.snapshot ? log.snapshot->index : 0) + log.entries.size();
}

// Term 1 belongs to a group's founders.
group_write with_last_entry(group_id group, const group_state& log, group_entry last) {
  last.term = std::max<std::uint64_t>(log.marks.term, 1) + 1;
  const auto index = end_of_log(log) + 1;
  return {.group = group,
          .marks = {.term = last.term, .commit = index},
          .first = index,
          .entries = {std::make_shared<const group_entry>(std::move(last))}};
}

// A part of a copy may have half of a turn or gaps in a stream, so a group without a whole one begins empty.
result<group_write> take_group_over(group_id group, const group_state& log, const replica_set& alone,
                                    replica_writer& replicas) {
  auto write = with_last_entry(group, log, {.replicas = alone, .kind = entry_kind::release});
  if (!log.marks.lacks_store && end_of_log(log) != 0) return write;
  const auto index = std::exchange(write.first, 0);
  if (const auto erased = replicas.erase(group); !erased) return erased.error();
  if (const auto ended = replicas.end_copy(group, index); !ended) return ended.error();
  write.snapshot = std::make_shared<const group_snapshot>(group_snapshot{index, write.marks.term, alone});
  write.replaces_log = true;
  write.entries.clear();
  return write;
}

std::map<group_id, std::vector<mailbox_id>> streams_by_group(const schema_image& image) {
  std::map<group_id, std::vector<mailbox_id>> out;
  for (const auto& [name, vhost] : image.vhosts) {
    vhost.where.for_each_queue([&out](const queue_ptr& queue) {
      if (declares_stream(queue->arguments)) out[queue->group].push_back(queue->id);
    });
  }
  return out;
}

// These entries follow the release in `taken_over`, which drops a change that the old leader left unfinished.
// They end with another release, so that the new leader waits for no lease.
result<group_write> gaps_after(const group_write& taken_over, const std::vector<mailbox_id>& streams,
                               const replica_writer& replicas, std::int64_t date) {
  const auto stored = replicas.snapshot();
  if (!stored) return stored.error();
  group_write write{
      .group = taken_over.group, .marks = taken_over.marks, .first = taken_over.marks.commit + 1};
  const auto add = [&write](group_entry entry) {
    entry.term = write.marks.term;
    write.entries.push_back(std::make_shared<const group_entry>(std::move(entry)));
    ++write.marks.commit;
  };
  for (const auto id : streams) {
    const auto standing = stored->read().standing(id);
    if (!standing) return standing.error();
    atomic_writes with;
    with.uses.push_back({{}, id, end_of_stream_gap(standing->used, date)});
    const std::array writes{mailbox_write{id, nullptr, &with}};
    add({.data = encoded({.mailboxes = writes}), .kind = entry_kind::change});
  }
  add({.kind = entry_kind::release});
  return write;
}

result<std::map<group_id, received_log>> take_group_logs(cluster_directory& directory,
                                                         const schema_image& image,
                                                         const replica_writer& replicas) {
  std::set<group_id> used;
  for (const auto& [name, vhost] : image.vhosts) {
    vhost.where.for_each_queue([&used](const queue_ptr& queue) { used.insert(queue->group); });
    vhost.where.for_each_exchange([&used](const exchange_state& one) { used.insert(one.definition.group); });
  }
  const auto stored = replicas.snapshot();
  if (!stored) return stored.error();
  std::map<group_id, received_log> out;
  for (const auto& [name, text] : image.records) {
    if (!name.starts_with(record_kind::group)) continue;
    const auto group = group_record::of_text(text);
    if (!group) return group.error();
    const auto id = group->id;
    // This node has yet to bring its own mailboxes into the group, and is its only founder.
    if (group->adopts && group->founders.front() == directory.as_opened().store.value && !directory.knows(id))
      continue;
    // A damaged stamp must not prevent the promotion.
    const auto stamp = stored->read().record_of(receipts_of(id), stamp_record_key);
    out[id] = {directory.take(id), replicas.stored_index(id), stamp ? log_stamp::read(*stamp) : std::nullopt,
               used.contains(id) || !group->kinds.empty()};
  }
  return out;
}

result<void> take_over(cluster_directory& directory, const cluster_settings& settings,
                       replica_writer& replicas, std::int64_t date) {
  auto standing = directory.as_opened();
  const replica_set alone{{standing.store, true}};
  const auto log = directory.take(schema_group_id);
  const auto replayed = replay_schema(log);
  if (!replayed) return replayed.error();
  const auto* const own = replayed->table.find(standing.store);
  if (own == nullptr) return refused("its log does not name it as a member");

  const member_start start{standing.store,       standing.name, own->start.address,
                           standing.incarnation, draw_id(),     settings.keeps_queues};
  const auto streams = streams_by_group(replayed->value.image());
  auto logs = take_group_logs(directory, replayed->value.image(), replicas);
  if (!logs) return logs.error();
  // An ordinary member has applied its changes without waiting for their causes.
  const bool is_torn =
      !own->start.is_standby || !cut_to_causes(*logs, standing.cluster.value, replayed->value.image().index);
  std::vector<group_write> writes{with_last_entry(
      schema_group_id, log, {.data = member_table::promotion(start, is_torn), .replicas = alone})};
  for (const auto& [group, received] : *logs) {
    auto write = take_group_over(group, received.log, alone, replicas);
    if (!write) return write.error();
    writes.push_back(std::move(*write));
    const auto its_streams = streams.find(group);
    if (its_streams == streams.end()) continue;
    auto gaps = gaps_after(writes.back(), its_streams->second, replicas, date);
    if (!gaps) return gaps.error();
    writes.push_back(std::move(*gaps));
  }
  standing.cluster = {draw_id()};
  return directory.write({standing, std::move(writes)});
}

}  // namespace

result<void> complete_promotion(const std::filesystem::path& data_directory, const std::string& node_name,
                                const cluster_settings& settings, replica_writer& replicas,
                                std::int64_t date) {
  const auto file = data_directory / promotion_file;
  const auto failed = [](errc code, const std::string& why) {
    return error{code, "the node cannot complete its promotion, and tries again at its next start: " + why};
  };
  std::error_code failure;
  if (!std::filesystem::exists(file, failure))
    return failure ? refused(file.string() + ": " + failure.message()) : result<void>{};
  const auto directory = open_cluster_directory(data_directory, node_name);
  if (!directory) return directory.error();
  if (const auto taken = take_over(**directory, settings, replicas, date); !taken)
    return failed(taken.error().code, taken.error().text);
  if (std::filesystem::remove(file, failure); failure)
    return failed(errc::refused, file.string() + ": " + failure.message());
  return sync_directory(file.parent_path());
}

}  // namespace posthorn::cluster

// The store's part in partitions: implements persist/segments/segment_reader.hpp, and writes batches to their files
// ahead of their commit.
#include "mailbox/kafka/topic_encryption.hpp"
#include "persist/replicas/partition_view.hpp"
#include "persist/replicas/replica_writer.hpp"
#include "persist/segments/segment_reader.hpp"
#include "persist/segments/topic_mailboxes.hpp"
#include "persist/store.hpp"

#include <algorithm>

namespace posthorn {

namespace {

template <class T>
result<T> marking_damage(const store& in, mailbox_id mailbox, result<T> read) {
  if (read) return read;
  const auto group = in.replicas().group_of(mailbox);
  in.replicas().writer().scrub().note(group ? *group : group_id{}, read.error());
  return read;
}

// Everything that a read of one segment needs from the store, so that no transaction waits for the disk.
struct segment_read_plan {
  std::filesystem::path directory;
  segment_state in_file;
  std::uint64_t position = 0;
  std::vector<const segment_record*> in_memory;  // These follow the file, and belong to `logs`.
  std::vector<std::shared_ptr<const unwritten_log>> logs;
};

result<segment_read_plan> plan_segment_read(const store& from, mailbox_id partition,
                                            const kafka::segment_read& request) {
  auto view = from.view_partition(partition, false);
  if (!view) return view.error();
  const auto table = view->stored.segments();
  segment_read_plan out;
  out.directory = view->stored.directory;
  if (view->unwritten.delta.dropped_by == 0) {
    const auto state = table.state_of(partition, request.segment);
    if (!state) return state.error();
    out.in_file = *state;
  }
  out.logs = std::move(view->unwritten.delta.logs);
  for (const auto& log : out.logs) {
    for (const auto& one : log->appends) {
      const auto size = out.in_memory.empty() ? out.in_file.size : out.in_memory.back()->end();
      if (one.segment == request.segment && one.position == size) out.in_memory.push_back(&one);
    }
    if (std::ranges::find(log->dropped, request.segment) == log->dropped.end()) continue;
    out.in_file = {};
    out.in_memory.clear();
  }
  out.position = out.in_file.size;
  if (out.in_file.is_before(request)) return out;
  const auto position = table.position_for(partition, request);
  if (!position) return position.error();
  out.position = *position;
  return out;
}

// Collects the answer to a request from the records of its segment, in order.
struct batch_collector {
  const kafka::segment_read& request;
  const key_ring& keys;
  std::vector<kafka::log_batch> batches{};
  std::uint64_t size = 0;

  [[nodiscard]] bool has_room_for(std::uint64_t body_size) const noexcept {
    return batches.empty() || size + body_size <= request.size_max;
  }
  // Only the batch itself shows whether it is encrypted.
  [[nodiscard]] bool may_fit(std::uint64_t record_size) const noexcept {
    constexpr std::uint64_t overhead = kafka::log_batch_overhead + kafka::encrypted_batch_overhead;
    return has_room_for(std::max(record_size, overhead) - overhead);
  }
  result<void> offer(const segment_record& one) {
    if (batches.empty() &&
        (one.batch.next_offset <= request.offset || one.batch.timestamp_max < request.timestamp ||
         one.batch.arrived_at < request.arrived_at))
      return {};
    auto bytes = kafka::decrypt_record_batch(one.body, keys);
    if (!bytes) {
      return with_context("cannot decrypt the batch at offset " + std::to_string(one.batch.offset) + ": ",
                          bytes.error());
    }
    size += (*bytes)->body().size();
    batches.emplace_back(one.batch).bytes = std::move(*bytes);
    return {};
  }
};

result<void> collect_batches(mailbox_id partition, const segment_read_plan& plan, batch_collector& into) {
  segment_scan scan{plan.directory, partition, plan.in_file, plan.position};
  for (auto position = plan.position; !scan.is_done() && position < into.request.end;) {
    const auto size = scan.next_size();
    if (!size) return size.error();
    if (!into.may_fit(*size)) return {};
    const auto one = scan.next();
    if (!one) return one.error();
    if (!into.has_room_for(kafka::decrypted_batch_size(one->body))) return {};
    if (auto r = into.offer(*one); !r) return r;
    position = one->end();
  }
  for (const auto* one : plan.in_memory) {
    if (one->position >= into.request.end || !into.has_room_for(kafka::decrypted_batch_size(one->body)))
      break;
    if (auto r = into.offer(*one); !r) return r;
  }
  return {};
}

result<std::vector<kafka::log_batch>> read_batches(const store& from, mailbox_id partition,
                                                   const kafka::segment_read& request) {
  const auto plan = plan_segment_read(from, partition, request);
  if (!plan) return plan.error();
  batch_collector found{request, from.keys()};
  // A reader gets the intact batches before a damaged one.
  if (auto r = collect_batches(partition, *plan, found); !r && found.batches.empty()) return r.error();
  return std::move(found.batches);
}

result<std::map<std::string, std::string>> decrypted_mailbox_records(const partition_view& view,
                                                                     const key_ring& keys) {
  auto records = replica_view{view.stored, view.unwritten}.records();
  if (!records) return records;
  for (auto& [key, value] : *records) {
    auto decrypted = kafka::decrypt_group_record(key, std::move(value), keys);
    if (!decrypted) return with_context("cannot decrypt a consumer group: ", decrypted.error());
    value = std::move(*decrypted);
  }
  return records;
}

}  // namespace

result<std::map<std::string, std::string>> read_mailbox_records(const store& from, mailbox_id mailbox) {
  const auto view = from.view_partition(mailbox, true);
  if (!view) return view.error();
  return marking_damage(from, mailbox, decrypted_mailbox_records(*view, from.keys()));
}

result<std::vector<kafka::segment_summary>> list_segments(const store& from, mailbox_id partition) {
  const auto view = from.view_partition(partition, false);
  if (!view) return view.error();
  std::map<kafka::segment_name, segment_state> all;
  if (view->unwritten.delta.dropped_by == 0) {
    const auto stored = marking_damage(from, partition, view->stored.segments().list(partition));
    if (!stored) return stored.error();
    for (const auto& one : *stored) all.emplace_hint(all.end(), one.name, one);
  }
  for (const auto& log : view->unwritten.delta.logs) {
    for (const auto& one : log->appends) {
      if (auto& state = all[one.segment]; one.position == state.size) state.advance(one, 0);
    }
    for (const auto name : log->dropped) all.erase(name);
  }
  std::vector<kafka::segment_summary> out;
  for (const auto& [name, state] : all) {
    if (state.size != 0) out.push_back(state);
  }
  return out;
}

result<std::vector<kafka::log_batch>> read_segment(const store& from, mailbox_id partition,
                                                   const kafka::segment_read& request) {
  if (auto read = read_batches(from, partition, request)) return read;
  // If the segment was dropped during the first attempt, the second one knows that.
  return marking_damage(from, partition, read_batches(from, partition, request));
}

// Memory is read first, because a change leaves it only when the tables have it.
result<partition_view> store::view_partition(mailbox_id mailbox, bool with_records) const {
  mailbox_extract unwritten{mailbox};
  const auto take = [&](const unwritten_group& changes) {
    const auto found = changes.mailboxes().find(mailbox);
    if (found == changes.mailboxes().end()) return;
    const auto& delta = found->second.delta;
    unwritten.delta = {.dropped_by = delta.dropped_by, .logs = delta.logs};
    if (with_records) unwritten.delta.records = delta.records;
  };
  {
    const std::lock_guard guard{recent_mutex_};
    take(*recent_topics_);
  }
  auto stored = replicas_->writer().snapshot([&](const replica_writer::group_map& groups) {
    for (const auto& [id, changes] : groups) take(changes);
  });
  if (!stored) return stored.error();
  return partition_view{std::move(*stored), std::move(unwritten)};
}

// The log has no drops and no replays, so its last append to a segment ends that segment.
result<std::uint64_t> store::durable_size(mailbox_id partition, kafka::segment_name segment) const {
  {
    const std::lock_guard guard{recent_mutex_};
    if (const auto found = recent_topics_->mailboxes().find(partition);
        found != recent_topics_->mailboxes().end()) {
      const auto& logs = found->second.delta.logs;
      for (auto log = logs.rbegin(); log != logs.rend(); ++log) {
        const auto& appends = (*log)->appends;
        const auto last = std::find_if(appends.rbegin(), appends.rend(),
                                       [segment](const auto& one) { return one.segment == segment; });
        if (last != appends.rend()) return last->end();
      }
    }
  }
  const auto txn = read_transaction::begin(environment_.get());
  if (!txn) return txn.error();
  const auto state = segment_table{txn->handle(), tables_.segments}.state_of(partition, segment);
  if (!state) return state.error();
  return state->size;
}

result<std::vector<std::uint64_t>> store::write_ahead(std::span<const kafka::log_write> logs,
                                                      segment_output& to) const {
  std::vector<std::uint64_t> checksums;
  std::map<segment_id, std::uint64_t> sizes;
  for (const auto& log : logs) {
    for (const auto& append : log.appends) {
      const auto [size, is_first] = sizes.try_emplace({log.partition, append.segment});
      if (is_first) {
        const auto durable = durable_size(log.partition, append.segment);
        if (!durable) return durable.error();
        size->second = *durable;
      }
      checksums.push_back(0);
      if (append.position != size->second) continue;
      const auto checksum = to.add(log.partition, record_of(append));
      if (!checksum) return checksum.error();
      checksums.back() = *checksum;
      size->second += kafka::stored_size(append.batch);
    }
  }
  return checksums;
}

void store::take_back(std::span<const kafka::log_write> logs) const {
  std::set<segment_id> written;
  for (const auto& log : logs) {
    for (const auto& append : log.appends) written.insert({log.partition, append.segment});
  }
  for (const auto& id : written) {
    if (const auto size = durable_size(id.partition, id.name)) files().cut(id, *size);
  }
}

segment_files& store::files() const noexcept { return segments_->files(); }

bool store::has_segments() const {
  const auto txn = read_transaction::begin(environment_.get());
  return txn && size_of_table(txn->handle(), tables_.segments) != 0;
}

result<void> store::tidy_partitions(recovered_store& recovered) {
  const auto erased = write([&](write_transaction& txn) -> result<void> {
    std::set<mailbox_id> ownerless;
    for (const auto table : {tables_.segments, tables_.replica_notes}) {
      // The readers of a damaged mailbox report it.
      const auto mailboxes = mailboxes_in(txn.handle(), table);
      if (!mailboxes) continue;
      for (const auto id : *mailboxes) {
        if (source_of(id) == id_source::outbox || recovered.mailboxes.contains(id)) continue;
        const auto standing = replica_tables{txn.handle(), tables_}.standing(id);
        if (standing && standing->group == group_id{}) ownerless.insert(id);
      }
    }
    for (const auto id : ownerless) recovered.count_in(id);
    for (const auto id : ownerless) {
      if (auto r = erase_topic_state(txn, tables_, *segments_, id); !r) return r;
    }
    return {};
  });
  // On a full disk they stay until the next start. No new mailbox gets their ids meanwhile.
  if (!erased && erased.error().code != errc::overloaded) return erased;
  const auto txn = read_transaction::begin(environment_.get());
  if (!txn) return txn.error();
  return segments_->trim_files(txn->handle());
}

}  // namespace posthorn

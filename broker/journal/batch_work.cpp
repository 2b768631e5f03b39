#include "broker/journal/batch_work.hpp"

#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/queue/batch_annotations.hpp"
#include "mailbox/queue/transaction_records.hpp"
#include "persist/segments/segment_record.hpp"

namespace posthorn {

namespace {

std::size_t erasure_work_of(const journal_batch& batch) noexcept {
  std::size_t work = 0;
  for (const auto& range : batch.erasures) {
    const auto width = range.last.value - range.first.value;
    work += commit_share::erasure_work * (width < wide_erasure_min ? width + 1 : 1);
  }
  return work;
}

bool is_transaction_batch(const write_batch& b) noexcept {
  const auto& records = b.with->writes.records;
  return b.mailbox == receipts_of({}) || (!records.empty() && is_transaction_key(records.front().key));
}

}  // namespace

std::size_t work_of(const write_batch& b) noexcept {
  auto work = commit_share::batch_work;
  for (const auto& a : b.batch.appends) work += commit_share::record_work + a.message->bytes().size();
  work += erasure_work_of(b.batch);
  work += commit_share::erasure_work * b.batch.counts.size() + annotations_size_of(b.batch);
  if (!b.with) return work;
  const auto& with = b.with->writes;
  for (const auto& one : b.with->erasures) work += erasure_work_of(one.batch);
  // Turns and transactions mostly go to the log, where a record costs no page of its own.
  const auto each =
      with.changes_actors() || is_transaction_batch(b) ? commit_share::record_work : commit_share::batch_work;
  for (const auto& t : with.transfers) work += each + t.message->bytes().size();
  for (const auto& s : with.states) work += commit_share::batch_work + s.now.state.size();
  for (const auto& e : with.events) work += each + e.bytes.size();
  for (const auto& e : with.entries) work += each + e.entry.value.size();
  for (const auto& r : with.records) work += r.key.size() + r.value.size();
  work += segment_growth_of(b);
  return work + each * (with.timers.size() + with.prune_events.size() + with.uses.size() + with.seen.size());
}

std::size_t segment_growth_of(const write_batch& b) noexcept {
  return b.with ? appended_size(b.with->writes.logs) : 0;
}

std::size_t part_count_of(const write_batch& b) noexcept {
  std::size_t count = 0;
  each_message(b, [&](mailbox_id, sequence, const envelope& message) { count += part_count(message); });
  return count;
}

}  // namespace posthorn

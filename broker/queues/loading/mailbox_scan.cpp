#include "broker/queues/loading/mailbox_scan.hpp"

#include "base/fault_injection.hpp"
#include "mailbox/queue/deduplication.hpp"

#include <memory>
#include <mutex>
#include <utility>

namespace posthorn {

void counted_arrivals::filter(queue_port& port, arrived& message) {
  if (is_done()) return;
  std::vector<loaded_message> known, fresh;
  for (auto& one : message.stored) {
    if (one.at <= last_ && awaited_count_ != 0) --awaited_count_;
    (counted_.contains(one.at) ? known : fresh).push_back(std::move(one));
  }
  port.take_reserved(known);
  message.stored = std::move(fresh);
  if (is_done()) counted_ = {};
}

mailbox_scan::mailbox_scan(queue_port& port) : port_{port} {
  auto& mailbox = found_.mailbox;
  const auto rules = port.rules();
  if (rules->stream) mailbox.segments = std::make_shared<stream_segments>(rules->stream->segment_size_max);
  if (rules->deduplicates) mailbox.keys = std::make_shared<recovered_keys>();
  (void)port.last_given();
  const std::lock_guard guard{port.reserved_mutex};
  mailbox.used = {port.last_sequence};
  awaited_count_ = port.reserved_count;
}

// The node's bin knows the entries of a mailbox without replicas, also those that do not survive a restart.
result<void> mailbox_scan::read_records() {
  auto& mailbox = found_.mailbox;
  auto& bin = port_.origin->node.bin;
  if (!port_.lead) {
    bin.for_each([&](const trash_entry& entry) {
      if (entry.mailbox == port_.id) mailbox.binned.add(entry.sequences);
    });
    return {};
  }
  auto kept = port_.origin->journal.survey(port_.id, {.used = mailbox.used});
  if (!kept) return kept.error();
  if (kept->binned.empty()) bin.remove_all_of(port_.id);
  mailbox.binned = std::move(kept->binned);
  mailbox.records = std::move(kept->records);
  mailbox.deliveries = std::move(kept->deliveries);
  return {};
}

result<bool> mailbox_scan::read_slice() {
  auto& mailbox = found_.mailbox;
  if (next_ == sequence{}) {
    if (const auto read = read_records(); !read) return read.error();
    next_ = {1};
  }
  fault_site("rebuild.reading", port_.described);
  if (mailbox.used < next_) return true;
  const auto page = port_.origin->journal.load(
      port_.id, {{next_, mailbox.used}, load_request::count_most, load_request::size_most, true});
  if (!page) return page.error();
  for (const auto& one : *page) {
    next_ = {one.at.value + 1};
    if (mailbox.binned.contains(one.at)) continue;
    mailbox.count_message(one.at, *one.message, one.expires_at);
    if (port_.delays) found_.delayed.push_back({one.expires_at, one.at});
    if (awaited_count_ != 0) counted_.add({one.at, one.at});
  }
  return page->empty();
}

stored_content mailbox_scan::finish(counted_arrivals& filter) {
  if (awaited_count_ != 0) {
    sequence_set unseen{sequence_range{{1}, found_.mailbox.used}};
    unseen.remove(counted_);
    unseen.remove(found_.mailbox.binned);
    found_.mailbox.awaited = unseen.ranges();
    counted_.add(filter.counted_);
  }
  filter.last_ = found_.mailbox.used;
  filter.awaited_count_ = awaited_count_;
  filter.counted_ = std::move(counted_);
  return std::move(found_);
}

}  // namespace posthorn

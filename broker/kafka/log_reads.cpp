#include "broker/kafka/log_reads.hpp"

#include "base/key_ring.hpp"
#include "broker/interfaces/metadata_log.hpp"
#include "persist/segments/segment_reader.hpp"

#include <algorithm>

namespace posthorn::kafka {
namespace {

constexpr std::size_t recent_batches_size_max = std::size_t{32} << 20U;
constexpr std::int64_t recent_batches_age_max = 2000;  // In milliseconds.

bool seeks_time(const segment_read& wanted) noexcept {
  return wanted.timestamp != INT64_MIN || wanted.arrived_at != INT64_MIN;
}

// An unknown key may still arrive while the node's metadata is outdated.
bool is_lasting_read_failure(const error& why, const node_context& node) noexcept {
  return why.code == errc::corrupted || (is_unknown_key(why) && lease_of(node.schema) == lease_state::held);
}

// Only the first segment can fail the read. The next read meets the failure of a later one.
log_reads::outcome read_planned(const store& from, mailbox_id partition,
                                const std::vector<segment_read>& plan,
                                const std::vector<std::int64_t>& ends) {
  std::vector<log_batch> out;
  const auto size_max = plan.front().size_max;
  std::uint64_t size = 0;
  for (std::size_t index = 0; index < plan.size(); ++index) {
    auto request = plan[index];
    request.size_max = size_max - size;
    auto found = read_segment(from, partition, request);
    if (!found || found->empty()) return index == 0 ? std::move(found) : std::move(out);
    for (auto& batch : *found) {
      size += batch.bytes->body().size();
      if (size > size_max && !out.empty()) return out;
      out.push_back(std::move(batch));
    }
    if (size >= size_max || out.back().next_offset < ends[index]) break;
  }
  return out;
}

}  // namespace

void log_reads::read(segment_read wanted, handler then) {
  last_read_at_ = of_.time();
  wanted.offset = std::max(wanted.offset, of_.log.start());
  if (!seeks_time(wanted) && !recent_.empty() && wanted.offset >= recent_.front().offset)
    return then(read_recent(wanted));
  auto plan = of_.log.plan(wanted);
  if (plan.empty()) return then(std::vector<log_batch>{});
  std::vector<std::int64_t> ends;
  for (const auto& one : plan) ends.push_back(of_.log.segments().at(one.segment.base).next_offset);
  of_.in_background(
      [&from = of_.node.store, id = of_.port.id, plan, ends] { return read_planned(from, id, plan, ends); },
      [this, first = plan.front(), next = std::move(then)](outcome found) mutable {
        on_read(first, std::move(found), std::move(next));
      });
}

void log_reads::read_stable(const segment_read& wanted, handler then) {
  last_read_at_ = of_.time();
  if (std::max(wanted.offset, of_.log.start()) >= of_.log.stable()) return then(std::vector<log_batch>{});
  read(wanted, [this, wanted, before = of_.log.intact_from(), next = std::move(then)](outcome found) mutable {
    if (!found || found->empty()) return next(std::move(found));
    // The log has forgotten the ranges of batches that were removed during the read.
    if (of_.log.intact_from() > std::max(before, found->front().offset))
      return read_stable(wanted, std::move(next));
    std::erase_if(*found,
                  [stable = of_.log.stable()](const log_batch& one) { return one.next_offset > stable; });
    next(std::move(found));
  });
}

std::vector<log_batch> log_reads::read_recent(const segment_read& wanted) const {
  std::vector<log_batch> out;
  std::uint64_t size = 0;
  const auto is_before = [&](const log_batch& one) { return one.next_offset <= wanted.offset; };
  for (auto at = std::partition_point(recent_.begin(), recent_.end(), is_before); at != recent_.end(); ++at) {
    size += at->bytes->body().size();
    if (size > wanted.size_max && !out.empty()) break;
    out.push_back(*at);
  }
  return out;
}

void log_reads::on_read(segment_read wanted, outcome found, handler then) {
  if (found ? !found->empty() : !is_lasting_read_failure(found.error(), of_.node))
    return then(std::move(found));
  if (!of_.log.has(wanted.segment)) return read(wanted, std::move(then));
  if (is_dropping_) return postponed_.push_back({wanted, std::move(then)});
  if (found && seeks_time(wanted)) {
    // The batches of this segment that have such a time lie before the offset.
    const auto& segment = of_.log.segments().at(wanted.segment.base);
    if (segment.size == wanted.end) wanted.offset = segment.next_offset;
    return read(wanted, std::move(then));
  }
  const auto why =
      found ? corrupted("no batch was found at offset " + std::to_string(wanted.offset)) : found.error();
  if (!damaged_) {
    damaged_ = wanted.segment;
    of_.report("damage", "a segment is damaged: " + why.text);
  }
  then(why);
}

void log_reads::on_answered(const std::vector<log_batch>* appended) {
  is_dropping_ = false;
  if (appended != nullptr) {
    for (const auto& batch : *appended) recent_size_ += recent_.emplace_back(batch).bytes->footprint();
    trim();
  }
  if (damaged_ && !of_.log.has(*damaged_)) {
    damaged_.reset();
    of_.report("damage", {});
  }
  for (auto& [wanted, then] : std::exchange(postponed_, {})) read(wanted, std::move(then));
}

void log_reads::trim() {
  const auto oldest = of_.time() - recent_batches_age_max;
  const auto size_max = std::min(recent_batches_size_max, of_.node.share_memory(recent_size_, counted_) / 4);
  const auto unchanged_from = of_.log.intact_from();
  for (; !recent_.empty(); recent_.pop_front()) {
    const auto& first = recent_.front();
    if (last_read_at_ >= oldest && first.arrived_at >= oldest && recent_size_ <= size_max &&
        first.offset >= unchanged_from)
      break;
    recent_size_ -= first.bytes->footprint();
  }
  (void)of_.node.share_memory(recent_size_, counted_);
}

}  // namespace posthorn::kafka

#include "broker/kafka/partition_queries.hpp"

#include "mailbox/kafka/aborted_ranges.hpp"
#include "mailbox/kafka/leader_epoch.hpp"

#include <algorithm>

namespace posthorn::kafka {
namespace {

constexpr std::size_t search_step_size = std::size_t{1} << 20U;
constexpr std::size_t arrival_search_size = std::size_t{16} << 10U;

// Returns null if only markers and aborted batches are left. A consumer need not commit its offset past those.
const log_batch* first_unread_batch(const partition_log& log, const std::vector<log_batch>& batches) {
  if (batches.empty()) return nullptr;
  const auto aborted = log.aborted(batches);
  for (const auto& batch : batches) {
    if (!is_hidden_batch(batch, aborted)) return &batch;
  }
  return batches.back().next_offset < log.end() ? &batches.back() : nullptr;
}

}  // namespace

void partition_queries::answer(const partition_call_ptr& asked, partition_answer what) {
  if (what.error == error_code::none) {
    what.start = of_.log.start();
    what.stable = of_.log.stable();
    what.end = of_.log.end();
  }
  answer_as_leader(of_.port.origin->journal, asked, std::move(what));
}

bool partition_queries::refuses_epoch(const partition_call_ptr& asked, std::int32_t assumed) {
  const auto code = of_.log.check_epoch(assumed);
  if (code != error_code::none) answer(asked, {code});
  return code != error_code::none;
}

void partition_queries::wake_fetches() {
  for (const auto& one : std::exchange(waiting_, {})) {
    if (const auto wake = one.lock()) (*wake)();
  }
}

void partition_queries::on(const partition_call_ptr& asked, const fetch_batches& request) {
  if (refuses_epoch(asked, request.current_epoch)) return;
  if (request.offset < of_.log.start() || request.offset > of_.log.end())
    return answer(asked, {error_code::offset_out_of_range});
  if (waiting_.size() == waiting_.capacity())
    std::erase_if(waiting_, [](const auto& one) { return one.expired(); });
  if (!request.on_growth.expired()) waiting_.push_back(request.on_growth);
  if (request.size_max == 0 && !request.first_may_exceed)
    return answer(asked, {.epoch = of_.log.state().epoch()});
  const segment_read wanted{.offset = request.offset, .size_max = request.size_max};
  auto then = [this, asked, request](log_reads::outcome found) {
    on_fetched(asked, request, std::move(found));
  };
  if (request.is_committed) return reads_.read_stable(wanted, std::move(then));
  reads_.read(wanted, std::move(then));
}

void partition_queries::on_fetched(const partition_call_ptr& asked, const fetch_batches& request,
                                   log_reads::outcome found) {
  if (request.offset < of_.log.start()) return answer(asked, {error_code::offset_out_of_range});
  if (!found) return answer(asked, {error_code::storage_error});
  if (!found->empty() && !request.first_may_exceed && found->front().bytes->body().size() > request.size_max)
    found->clear();
  std::uint64_t count = 0;
  for (const auto& batch : *found) {
    if (const auto header = header_of(batch.bytes->body()); !header.is_control())
      count += static_cast<std::uint64_t>(header.count);
  }
  if (count != 0 && !request.is_browsing) {
    of_.node.counters.delivered->inc(static_cast<std::int64_t>(count));
    of_.port.figures().add(queue_event::delivered_no_ack, count);
  }
  partition_answer out{.epoch = of_.log.state().epoch(), .batches = std::move(*found)};
  if (request.is_committed) out.aborted = of_.log.aborted(out.batches);
  answer(asked, std::move(out));
}

void partition_queries::on(const partition_call_ptr& asked, const find_offset& request) {
  if (refuses_epoch(asked, request.current_epoch)) return;
  const auto& log = of_.log;
  if (request.timestamp == find_offset::latest || request.timestamp == find_offset::earliest) {
    const auto latest = request.is_committed ? log.stable() : log.end();
    const auto offset = request.timestamp == find_offset::latest ? latest : log.start();
    return answer(asked, {.offset = offset, .epoch = log.epoch_at(offset)});
  }
  time_search state{log.start(), std::max<std::int64_t>(request.timestamp, 0),
                    request.timestamp == find_offset::highest_timestamp, request.is_committed};
  if (state.wants_highest) {
    // The highest timestamp of a segment that begins before the start may be that of a deleted record.
    for (auto at = log.segments().lower_bound(log.start()); at != log.segments().end(); ++at)
      state.at_least = std::max(state.at_least, at->second.timestamp_max);
  }
  search(asked, state);
}

void partition_queries::time_search::look_at(const std::vector<log_batch>& batches) {
  std::size_t work = 0;
  for (const auto& batch : batches) {
    const auto first = std::exchange(from, batch.next_offset);
    if (batch.timestamp_max < at_least) continue;
    auto records = record_reader::open(batch.bytes);
    if (!records) {
      best = {error_code::storage_error};
      is_over = true;
      return;
    }
    work += records->remaining_size();
    while (const auto record = records->next()) {
      const auto offset = batch.offset + record->offset_delta;
      if (offset < first || record->timestamp < at_least) continue;
      best = {.offset = offset, .timestamp = record->timestamp, .epoch = batch.epoch};
      is_over = !wants_highest || record->timestamp == INT64_MAX;
      if (is_over) return;
      at_least = record->timestamp + 1;
    }
    if (work >= search_step_size) return;
  }
}

void partition_queries::end_search(const partition_call_ptr& asked, const time_search& state) {
  answer(asked,
         state.is_committed && state.best.offset >= of_.log.stable() ? partition_answer{} : state.best);
}

void partition_queries::search(const partition_call_ptr& asked, const time_search& state) {
  if (state.is_over) return end_search(asked, state);
  const segment_read wanted{.offset = state.from,
                            .timestamp = state.at_least,
                            .size_max = state.wants_highest ? search_step_size : 0};
  reads_.read(wanted, [this, asked, state](log_reads::outcome found) {
    if (!found) return answer(asked, {error_code::storage_error});
    if (found->empty()) return end_search(asked, state);
    of_.in_background(
        [next = state, batches = std::move(*found)]() mutable {
          next.look_at(batches);
          return next;
        },
        [this, asked](const time_search& next) { search(asked, next); });
  });
}

void partition_queries::on(const partition_call_ptr& asked, const find_arrival& request) {
  auto offset = request.offset;
  if (request.committed_at != 0 &&
      began_after_commit(of_.log.state().epoch(), request.committed_at, of_.node.clock.cluster_time()))
    offset = std::min(offset, of_.log.end_of_epoch(epoch_of_date(request.committed_at)).second);
  const segment_read wanted{.offset = offset, .size_max = arrival_search_size};
  reads_.read(wanted, [this, asked, offset](const log_reads::outcome& found) {
    if (!found) return answer(asked, {error_code::storage_error});
    const auto* const next = first_unread_batch(of_.log, *found);
    answer(asked,
           {.offset = offset,
            .timestamp = next == nullptr ? -1 : of_.node.clock.date_of(next->arrived_at - of_.time_ahead())});
  });
}

void partition_queries::on(const partition_call_ptr& asked, const find_epoch_end& request) {
  if (refuses_epoch(asked, request.current_epoch)) return;
  const auto found = of_.log.end_of_epoch(request.epoch);
  answer(asked, {.offset = found.second, .epoch = found.first});
}

void partition_queries::on(const partition_call_ptr& asked, const list_producers&) {
  auto all = of_.log.describe_producers();
  for (auto& one : all) one.seen_at = of_.node.clock.date_of(one.seen_at - of_.time_ahead());
  answer(asked, {.producers = std::move(all)});
}

}  // namespace posthorn::kafka

#include "broker/kafka/partition_cleaner.hpp"

#include "broker/kafka/reader_threads.hpp"
#include "persist/segments/segment_reader.hpp"

#include <algorithm>

namespace posthorn::kafka {
namespace {

// In milliseconds.
constexpr std::int64_t cleaning_interval_min = 250, cleaning_interval_max = 60'000,
                       compaction_retry_delay = 30'000;

std::int64_t cleaning_interval(const topic_settings& settings) noexcept {
  auto out = cleaning_interval_max;
  for (const auto time : {settings.retention_ms, settings.segment_ms, settings.delete_retention_ms,
                          settings.min_compaction_lag_ms, settings.max_compaction_lag_ms}) {
    if (time > 0) out = std::min(out, time / 8);
  }
  return std::max(out, cleaning_interval_min);
}

}  // namespace

void partition_cleaner::check_soon() {
  next_check_ = std::min(next_check_, of_.node.now() + cleaning_interval_min);
}

void partition_cleaner::add_removals(log_change& change, std::int64_t needed_from) {
  for (auto& asked : std::exchange(deletions_, {})) {
    // As in Kafka. The response has no text, so the log names the cause.
    if (!of_.settings.deletes) {
      of_.warn("DeleteRecords is refused, because the topic's cleanup.policy does not include 'delete'");
      answer_as_leader(of_.port.origin->journal, std::move(asked), {error_code::policy_violation});
      continue;
    }
    const auto offset = std::get<delete_before>(asked->request).offset;
    if (offset < -1 || offset > of_.log.end()) {
      answer_as_leader(of_.port.origin->journal, std::move(asked), {error_code::offset_out_of_range});
      continue;
    }
    change.delete_before(offset == -1 ? of_.log.end() : offset);
    asked->is_submitted = true;
    deletions_in_write_.push_back(std::move(asked));
  }
  change.forget_producers();
  change.forget_transactions();
  const auto now = of_.node.now();
  if (now < next_check_ && deletions_in_write_.empty()) return;
  next_check_ = now + cleaning_interval(of_.settings);
  if (running_) return;
  change.retain(needed_from, of_.node.clock.shared_stops());
  change.drop_unfinished_segment();
  looks_for_compaction_ = of_.settings.compacts && now >= no_compaction_before_;
}

void partition_cleaner::start_compaction(std::int64_t needed_from) {
  if (!std::exchange(looks_for_compaction_, false)) return;
  auto planned = compaction::plan(of_.log, of_.settings, of_.time(), needed_from, compaction::keys_max,
                                  of_.node.clock.shared_stops());
  if (!planned) return;
  auto reservation = of_.node.readers->reserve_compaction();
  if (!reservation) return check_soon();
  closed_below_ = planned->closed_below();
  running_ =
      std::make_shared<running_compaction>(running_compaction{std::move(*planned), std::move(reservation)});
  run_step();
}

void partition_cleaner::run_step() {
  of_.in_background(
      [running = running_, &from = of_.node.store, id = of_.port.id, vhost = of_.vhost_name] {
        return running->work.step(
            [&](const segment_read& request) { return read_segment(from, id, request); },
            [&] { return from.keys().current(vhost); });
      },
      [this](result<compaction_output> made) {
        if (made) {
          output_ = std::move(*made);
        } else {
          of_.report("compaction", "the compaction has failed: " + made.error().text);
          end_compaction(true);
        }
      });
}

void partition_cleaner::add_compacted(log_change& change) {
  if (!output_) return;
  if (!of_.settings.compacts) return end_compaction(false);
  change.add(*output_);
  is_output_in_write_ = true;
}

void partition_cleaner::end_compaction(bool has_failed) {
  running_.reset();
  output_.reset();
  closed_below_ = 0;
  if (has_failed) {
    no_compaction_before_ = of_.node.now() + compaction_retry_delay;
  } else {
    of_.report("compaction", {});
  }
  check_soon();
}

void partition_cleaner::on_answered(bool is_written) {
  for (auto& asked : std::exchange(deletions_in_write_, {})) {
    if (is_written) {
      answer_as_leader(of_.port.origin->journal, std::move(asked),
                       {.start = of_.log.start(), .end = of_.log.end()});
    } else {
      deletions_.push_back(std::move(asked));
    }
  }
  if (!is_written) next_check_ = 0;
  if (!std::exchange(is_output_in_write_, false)) return;
  if (!is_written) return end_compaction(true);
  if (output_->finished) return end_compaction(false);
  output_.reset();
  run_step();
}

}  // namespace posthorn::kafka

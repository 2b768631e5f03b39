// Answers the calls that only read a partition: fetches, and searches for offsets.
//
// Threads   the actor's.
#pragma once

#include "broker/kafka/log_reads.hpp"
#include "broker/kafka/partition_call.hpp"

namespace posthorn::kafka {

class partition_queries {
public:
  partition_queries(partition_context& of, log_reads& reads) noexcept : of_{of}, reads_{reads} {}
  ~partition_queries() { wake_fetches(); }
  partition_queries(const partition_queries&) = delete;
  partition_queries& operator=(const partition_queries&) = delete;

  void on(const partition_call_ptr& asked, const fetch_batches& request);
  void on(const partition_call_ptr& asked, const find_offset& request);
  void on(const partition_call_ptr& asked, const find_arrival& request);
  void on(const partition_call_ptr& asked, const find_epoch_end& request);
  void on(const partition_call_ptr& asked, const list_producers& request);

  // The log has grown.
  void wake_fetches();

private:
  struct time_search {
    std::int64_t from = 0, at_least = 0;
    bool wants_highest = false, is_committed = false;
    partition_answer best{};
    bool is_over = false;

    void look_at(const std::vector<log_batch>& batches);
  };

  void on_fetched(const partition_call_ptr& asked, const fetch_batches& request, log_reads::outcome found);
  void end_search(const partition_call_ptr& asked, const time_search& state);
  void search(const partition_call_ptr& asked, const time_search& state);
  [[nodiscard]] bool refuses_epoch(const partition_call_ptr& asked, std::int32_t assumed);
  void answer(const partition_call_ptr& asked, partition_answer what);

  partition_context& of_;
  log_reads& reads_;
  std::vector<std::weak_ptr<const std::function<void()>>> waiting_;
};

}  // namespace posthorn::kafka

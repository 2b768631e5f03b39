// Records the rates, depth and latency of this node, its queues and its kinds of durable actors for a day.
// Every ten seconds it reads their counters, and wakes no actor. It saves its series and the overview's samples in a
// `history_file`.
//
// Threads   it samples on a thread of its own, so that many queues delay no commit. `start` and `stop` are
//           called from one thread; everything else from any.
// Limits    the series of queues take up to `size_max` bytes: mailbox/queue/load_table.hpp. Each kind takes up
//           to `load_series::size_max` more.
#pragma once

#include "broker/monitoring/history_file.hpp"
#include "mailbox/queue/load_series.hpp"
#include "mailbox/queue/load_table.hpp"

#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

namespace posthorn {

class broker;
class health_history;
class metrics_text;
struct queue_definition;

class load_history {
public:
  static constexpr std::size_t size_max = std::size_t{96} << 20;

  // With a memory watermark, the history takes at most a twentieth of it.
  load_history(const broker& node, health_history& health);
  ~load_history() { stop(); }
  load_history(const load_history&) = delete;
  load_history& operator=(const load_history&) = delete;

  // `start` restores the saved history, and `stop` saves it. A test's node is not started, and its test calls
  // `restore`, `sample` and `save` from one thread.
  void start();
  void stop();
  void restore();
  void save();
  // Records what has happened since the last call as the load of this tick.
  void sample(std::int64_t tick);

  // These return nullopt if this node has never run the queue, or lacks the kind.
  [[nodiscard]] std::optional<load_recording> of_queue(const queue_definition& queue) const;
  [[nodiscard]] std::optional<load_recording> of_kind(std::string_view kind) const;
  [[nodiscard]] load_recording of_node() const;

  void add_metrics(metrics_text& out) const;

private:
  void run();
  // These two add what they sample to the node's `total`.
  void sample_queue(const queue_definition& queue, std::int64_t tick, load_sample& total);
  void sample_kinds(std::int64_t tick, load_sample& total);

  const broker& node_;
  health_history& health_;
  history_file file_;

  mutable std::mutex mutex_;  // guards the fields up to `cpu_ms_`
  std::int64_t first_tick_, last_tick_;
  std::vector<tick_span> gaps_;
  load_table queues_;
  std::map<std::string, load_series, std::less<>> kinds_;
  load_series total_, cpu_;
  std::uint64_t in_ = 0, out_ = 0, cpu_ms_;  // the node's counters at the last sample

  std::mutex stop_mutex_;
  std::condition_variable stop_signal_;
  bool is_stopped_ = false;
  std::thread thread_;
};

}  // namespace posthorn

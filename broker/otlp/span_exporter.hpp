// Queues a node's spans, and sends them to an OpenTelemetry collector in batches.
//
// Owns      a thread, which does all encoding and I/O.
// Threads   any. `add` holds a mutex only to move a span into the queue, so an actor never waits for the collector.
// Limits    the queue has a maximum length, and further spans are dropped. A batch is retried a limited number of times.
// Stops     in the destructor, which sends what is queued until a request fails or the time for that is over.
#pragma once

#include "base/result.hpp"
#include "broker/broker_settings.hpp"
#include "broker/otlp/otlp_json.hpp"

#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

namespace posthorn {

class metrics_text;

struct export_rules {
  std::size_t queue_max = 8192;
  std::size_t batch_max = 512;
  std::chrono::milliseconds interval{1000};     // the longest wait for a batch to fill
  std::chrono::milliseconds pause_first{1000};  // before the first retry; each further pause is twice as long
  std::chrono::milliseconds pause_max{30'000};
  unsigned attempts_max = 10;  // for one batch
  std::chrono::milliseconds flush_time{2000};
  std::chrono::milliseconds warning_interval{60'000};
};

struct export_counts {
  std::uint64_t waiting = 0;  // in the queue, or in the batch that is being sent
  std::uint64_t exported = 0;
  std::uint64_t overflowed = 0, rejected = 0, undelivered = 0;  // dropped spans
  std::uint64_t failed_requests = 0;
};

class span_exporter {
public:
  // Sends one request and may block, but returns soon after `is_cancelled` has become true.
  using transport =
      std::function<export_outcome(const std::string& body, const std::function<bool()>& is_cancelled)>;
  using logger = std::function<void(log_severity, const std::string&)>;

  // Returns null if the settings have no endpoint, and `refused` if they are invalid.
  [[nodiscard]] static result<std::unique_ptr<span_exporter>> start(const otlp_settings& settings,
                                                                    const std::string& node_name, logger log);

  // `address` names the collector in the log.
  span_exporter(export_rules rules, std::vector<span_attribute> resource, std::string address, transport send,
                logger log);
  ~span_exporter();
  span_exporter(const span_exporter&) = delete;
  span_exporter& operator=(const span_exporter&) = delete;

  void add(otlp_span span);

  [[nodiscard]] export_counts counts() const;
  void add_metrics(metrics_text& out) const;

private:
  using clock = std::chrono::steady_clock;

  void run();
  // Waits until a batch is due. Returns an empty batch when the exporter stops and the queue is empty.
  [[nodiscard]] std::vector<otlp_span> next_batch();
  void deliver(const std::vector<otlp_span>& batch);
  [[nodiscard]] export_outcome attempt(const std::vector<otlp_span>& batch) const;
  void count(const export_outcome& outcome, std::size_t span_count);
  void report(const export_outcome& outcome);
  [[nodiscard]] bool is_stopping() const;

  // fixed after construction
  const export_rules rules_;
  const std::vector<span_attribute> resource_;
  const std::string address_;
  const transport send_;
  const logger log_;

  // guarded by the mutex
  mutable std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<otlp_span> queue_;
  export_counts counts_;
  std::optional<clock::time_point> flush_until_;  // set when the exporter stops

  // used by the thread only
  std::optional<clock::time_point> warned_at_;
  bool is_failure_logged_ = false;
  std::uint64_t overflowed_logged_ = 0;
  std::uint64_t random_;

  std::thread thread_;
};

}  // namespace posthorn

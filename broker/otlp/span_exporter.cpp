#include "broker/otlp/span_exporter.hpp"

#include "base/backoff.hpp"
#include "base/exception_text.hpp"
#include "base/random.hpp"
#include "broker/otlp/otlp_collector.hpp"
#include "broker/telemetry/metrics_text.hpp"

#include <pthread.h>

#include <algorithm>
#include <iterator>
#include <utility>

namespace posthorn {

result<std::unique_ptr<span_exporter>> span_exporter::start(const otlp_settings& settings,
                                                            const std::string& node_name, logger log) {
  if (auto checked = check_otlp_settings(settings); !checked) return checked.error();
  if (settings.endpoint.empty()) return std::unique_ptr<span_exporter>{};
  const auto collector = otlp_collector::of(settings);
  if (!collector) return collector.error();
  export_rules rules;
  rules.queue_max = settings.queue_max;
  // A short queue is sent before it is full.
  rules.batch_max = std::clamp<std::size_t>(settings.queue_max / 2, 1, rules.batch_max);
  rules.interval = settings.interval;
  std::vector<span_attribute> resource{{"service.name", settings.service_name},
                                       {"service.instance.id", node_name}};
  log(log_severity::info, "exporting spans to the OpenTelemetry collector at " + collector->address());
  return std::make_unique<span_exporter>(
      rules, std::move(resource), collector->address(),
      [to = *collector](const std::string& body, const std::function<bool()>& is_cancelled) {
        return to.post(body, is_cancelled);
      },
      std::move(log));
}

span_exporter::span_exporter(export_rules rules, std::vector<span_attribute> resource, std::string address,
                             transport send, logger log)
    : rules_{rules},
      resource_{std::move(resource)},
      address_{std::move(address)},
      send_{std::move(send)},
      log_{std::move(log)},
      random_{static_cast<std::uint64_t>(span_time())},
      thread_{[this] { run(); }} {}

span_exporter::~span_exporter() {
  {
    const std::lock_guard guard{mutex_};
    flush_until_ = clock::now() + rules_.flush_time;
  }
  changed_.notify_one();
  thread_.join();
}

void span_exporter::add(otlp_span span) {
  std::unique_lock guard{mutex_};
  if (queue_.size() >= rules_.queue_max) {
    ++counts_.overflowed;
    return;
  }
  queue_.push_back(std::move(span));
  ++counts_.waiting;
  const bool wakes = queue_.size() == 1 || queue_.size() == rules_.batch_max;
  guard.unlock();
  if (wakes) changed_.notify_one();
}

export_counts span_exporter::counts() const {
  const std::lock_guard guard{mutex_};
  return counts_;
}

void span_exporter::add_metrics(metrics_text& out) const {
  const auto now = counts();
  out.gauge("posthorn_spans_waiting", "Spans that wait for their export.", now.waiting);
  out.begin("posthorn_spans_exported_total", "counter", "Spans that the OpenTelemetry collector accepted.");
  out.add(now.exported);
  out.begin("posthorn_spans_dropped_total", "counter", "Spans that were not exported.");
  out.add(now.overflowed, {{"reason", "queue_full"}});
  out.add(now.rejected, {{"reason", "rejected"}});
  out.add(now.undelivered, {{"reason", "unreachable"}});
  out.begin("posthorn_span_export_failures_total", "counter",
            "Requests to the OpenTelemetry collector that failed.");
  out.add(now.failed_requests);
}

bool span_exporter::is_stopping() const {
  const std::lock_guard guard{mutex_};
  return flush_until_.has_value();
}

void span_exporter::run() {
  ::pthread_setname_np(::pthread_self(), "otlp");
  for (auto batch = next_batch(); !batch.empty(); batch = next_batch()) deliver(batch);
}

std::vector<otlp_span> span_exporter::next_batch() {
  std::unique_lock guard{mutex_};
  changed_.wait(guard, [this] { return flush_until_ || !queue_.empty(); });
  changed_.wait_for(guard, rules_.interval,
                    [this] { return flush_until_ || queue_.size() >= rules_.batch_max; });
  const auto end = queue_.begin() + static_cast<std::ptrdiff_t>(std::min(queue_.size(), rules_.batch_max));
  std::vector<otlp_span> batch{std::make_move_iterator(queue_.begin()), std::make_move_iterator(end)};
  queue_.erase(queue_.begin(), end);
  return batch;
}

void span_exporter::deliver(const std::vector<otlp_span>& batch) {
  auto pause = rules_.pause_first;
  for (unsigned attempts = 1;; ++attempts, pause = backoff_delay(pause, 1, rules_.pause_max)) {
    const bool is_flush = is_stopping();
    const auto outcome = attempt(batch);
    count(outcome, batch.size());
    report(outcome);
    if (outcome.what != export_outcome::verdict::retry) return;
    std::unique_lock guard{mutex_};
    if (is_flush || attempts >= rules_.attempts_max) {
      const auto lost = batch.size() + (is_flush ? std::exchange(queue_, {}).size() : 0);
      counts_.waiting -= lost;
      counts_.undelivered += lost;
      guard.unlock();
      if (is_flush)
        log_(log_severity::warning,
             "the node stops with spans that were not exported: " + std::to_string(lost));
      return;
    }
    const auto least = std::max<std::chrono::milliseconds>(pause, outcome.retry_after);
    changed_.wait_for(guard, with_jitter(least, 0.25, next_random(random_)),
                      [this] { return flush_until_.has_value(); });
  }
}

export_outcome span_exporter::attempt(const std::vector<otlp_span>& batch) const {
  const auto is_cancelled = [this] {
    const std::lock_guard guard{mutex_};
    return flush_until_ && clock::now() >= *flush_until_;
  };
  if (is_cancelled()) return {export_outcome::verdict::retry, "it does not respond in time"};
  try {
    return send_(otlp_request(resource_, batch), is_cancelled);
  } catch (...) {
    // The process may have no memory or no file descriptors left.
    return {export_outcome::verdict::retry, current_exception_text()};
  }
}

void span_exporter::count(const export_outcome& outcome, std::size_t span_count) {
  using verdict = export_outcome::verdict;
  const std::lock_guard guard{mutex_};
  if (outcome.what != verdict::accepted) ++counts_.failed_requests;
  if (outcome.what == verdict::retry) return;
  const std::uint64_t rejected = outcome.what == verdict::rejected
                                     ? span_count
                                     : std::min<std::uint64_t>(outcome.rejected_count, span_count);
  counts_.waiting -= span_count;
  counts_.rejected += rejected;
  counts_.exported += span_count - rejected;
}

// Logs at most one warning in an interval, and one line when the failure that it reported is over.
void span_exporter::report(const export_outcome& outcome) {
  const auto now = counts();
  const auto subject = "the export of spans to " + address_;
  if (outcome.reason.empty() && std::exchange(is_failure_logged_, false))
    log_(log_severity::info, subject + " works again");
  if (outcome.reason.empty() && now.overflowed == overflowed_logged_) return;
  if (warned_at_ && clock::now() - *warned_at_ < rules_.warning_interval) return;
  warned_at_ = clock::now();
  overflowed_logged_ = now.overflowed;
  is_failure_logged_ = !outcome.reason.empty();
  const auto what = !is_failure_logged_ ? " does not keep up: raise otlp.queue_max, or sample fewer traces"
                    : outcome.what == export_outcome::verdict::accepted ? " has a problem: " + outcome.reason
                                                                        : " fails: " + outcome.reason;
  log_(log_severity::warning, subject + what + " (spans dropped so far: " +
                                  std::to_string(now.overflowed + now.rejected + now.undelivered) + ")");
}

}  // namespace posthorn

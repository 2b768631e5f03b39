#include "broker/telemetry/metrics_text.hpp"

#include <caf/telemetry/metric_registry.hpp>
#include <catch2/catch_test_macros.hpp>

#include <string>

namespace metrics_text_test {

using namespace posthorn;

TEST_CASE("metrics are written family by family, with neither time stamps nor odd labels", "[metrics]") {
  caf::telemetry::metric_registry registry;
  registry.counter_singleton("posthorn", "messages-published", "All.", "1", true)->inc(5);
  auto* events = registry.counter_family("posthorn", "events", {"kind"}, "By kind.", "1", true);
  events->get_or_add({{"kind", "a\"\xff"}})->inc();
  events->get_or_add({{"kind", "b"}})->inc(2);
  const double bounds[] = {0.5, 1.0};
  auto* times =
      registry.histogram_singleton<double>("posthorn", "commit-duration", bounds, "How long.", "seconds");
  times->observe(0.25);
  times->observe(7.5);
  metrics_text out;
  out.add_all(registry);
  out.gauge("posthorn_up", "1 when\nit runs.", 1);
  CHECK(out.text() ==
        "# HELP posthorn_messages_published_total All.\n"
        "# TYPE posthorn_messages_published_total counter\n"
        "posthorn_messages_published_total 5\n"
        "# HELP posthorn_events_total By kind.\n"
        "# TYPE posthorn_events_total counter\n"
        "posthorn_events_total{kind=\"a\\\"\\\\xFF\"} 1\n"
        "posthorn_events_total{kind=\"b\"} 2\n"
        "# HELP posthorn_commit_duration_seconds How long.\n"
        "# TYPE posthorn_commit_duration_seconds histogram\n"
        "posthorn_commit_duration_seconds_bucket{le=\"0.500000\"} 1\n"
        "posthorn_commit_duration_seconds_bucket{le=\"1.000000\"} 1\n"
        "posthorn_commit_duration_seconds_bucket{le=\"+Inf\"} 2\n"
        "posthorn_commit_duration_seconds_sum 7.75\n"
        "posthorn_commit_duration_seconds_count 2\n"
        "# HELP posthorn_up 1 when\\nit runs.\n"
        "# TYPE posthorn_up gauge\n"
        "posthorn_up 1\n");
}

}  // namespace metrics_text_test

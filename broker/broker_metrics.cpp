// All that a node counts and measures.
#include "broker/auth/auth_chain.hpp"
#include "broker/broker.hpp"
#include "broker/catalog/vhost_keys.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/transactions.hpp"
#include "broker/kafka/mailbox_call.hpp"
#include "broker/limits/quota_registry.hpp"
#include "broker/monitoring/kept_report.hpp"
#include "broker/monitoring/load_history.hpp"
#include "broker/otlp/span_exporter.hpp"
#include "broker/queues/queue.hpp"
#include "broker/queues/working_port.hpp"
#include "broker/telemetry/connection_failures.hpp"
#include "broker/telemetry/metrics_text.hpp"
#include "mailbox/routing/topics.hpp"
#include "persist/replicas/replica_writer.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

node_counters::node_counters(caf::actor_system& system) {
  connection_failure_counter(system);
  auto& registry = system.metrics();
  const auto counter = [&](std::string_view name, std::string_view help, std::string_view unit = "1") {
    return registry.counter_singleton("posthorn", name, help, unit, true);
  };
  published = counter("messages-published", "Messages that reached a queue, once for each queue.");
  delivered = counter("messages-delivered", "Messages handed to consumers.");
  acknowledged = counter("messages-acknowledged",
                         "Messages that consumers acknowledged or rejected without requeueing.");
  confirmed = counter("messages-confirmed", "Publishes confirmed.");
  dead_lettered = counter("messages-dead-lettered", "Messages sent to a dead-letter exchange.");
  consumer_timeouts = counter("consumer-timeouts", "Consumer acknowledgement timeouts.");
  dead_letter_retries = counter("dead-letter-retries",
                                "Times that a dead letter could not be routed and was kept for a retry.");
  headers_oversized =
      counter("deliveries-oversized", "Deliveries whose headers do not fit a frame of their client.");
  unroutable = counter("messages-unroutable", "Publishes that reached no queue.");
  deduplicated =
      counter("messages-deduplicated", "Publishes dropped as duplicates by an exchange or an actor.");
  ids_evicted = counter("deduplication-evictions", "Ids that a full deduplicating exchange forgot early.");
  connections_opened = counter("connections-opened", "Connections accepted.");
  connections_closed = counter("connections-closed", "Connections closed.");
  commits = counter("store-commits", "Transactions of the store.");
  commit_failures = counter("store-commit-failures", "Transactions that failed for lack of space.");
  messages_written = counter("store-messages-written", "Messages written to the store.");
  using kind = supervisor_effects::event_kind;
  auto* events = registry.counter_family("posthorn", "actor-events", {"kind"},
                                         "Lifecycle events of actors in the supervision tree.", "1", true);
  for (const auto k : {kind::started, kind::failed, kind::restarted, kind::escalated, kind::stopped,
                       kind::start_failed, kind::gave_up, kind::overran}) {
    actor_events[static_cast<std::size_t>(k)] = events->get_or_add({{"kind", to_string(k)}});
  }
  ack_waits_expired = counter("store-ack-waits-expired",
                              "Times that a queue deferred a write for an ack that came too late.");
  scanned =
      counter("messages-scanned", "Messages that queues and streams examined for selectors and browsers.");
  browsed = counter("messages-browsed", "Copies of messages that were sent to browsers.");
  unpermitted_sends =
      counter("unpermitted-sends",
              "Sends to an actor or topic that were refused for lack of write permission on its name.");
  subscribed = counter("subscribed-messages", "Messages that subscriptions passed to durable actors.");
  replicas_patched = counter("replicas-patched", "Replicas whose segments were repaired in place.");
  offsets_corrected =
      counter("offsets-corrected", "Fetched group offsets that were moved back over lost records.");
  scheduled = counter("messages-scheduled", "Publishes with the header x-scheduled-delay.");
  bytes_written = counter("store-written", "Bytes of messages written to the store.", "bytes");
  constexpr double bounds[] = {0.0002, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0};
  commit_seconds = registry.histogram_singleton<double>(
      "posthorn", "store-commit-duration", bounds,
      "Time from the start of a transaction until it is on disk.", "seconds");
}

broker_totals broker::totals() const {
  const auto& c = shared().counters;
  const auto value = [](const caf::telemetry::int_counter* counter) {
    return static_cast<std::uint64_t>(counter->value());
  };
  return {value(c.published), value(c.confirmed), value(c.delivered), value(c.acknowledged),
          value(c.commits)};
}

namespace {

class metric_lines {
public:
  explicit metric_lines(metrics_text& out) : out_{out} {}
  void gauge(const char* name, const char* help, std::uint64_t value) { add(name, "gauge", help, value); }
  void counter(const char* name, const char* help, std::uint64_t value) { add(name, "counter", help, value); }

private:
  void add(const char* name, const char* type, const char* help, std::uint64_t value) {
    out_.begin(name, type, help);
    out_.add(value);
  }
  metrics_text& out_;
};

// Sums over all mailboxes of a node.
struct mailbox_totals {
  std::uint64_t ready = 0, held = 0, delayed = 0, dead_waiting = 0, consumers = 0, resident = 0;
  std::uint64_t streams = 0, stream_messages = 0, stream_segments = 0, stream_bytes = 0, stream_readers = 0,
                lag_max = 0;
  std::int64_t head_since = 0;  // of the queue whose head has waited longest

  void add(const queue_port& port) {
    ready += port.ready.load(std::memory_order_relaxed);
    held += port.held.load(std::memory_order_relaxed);
    delayed += port.delayed.load(std::memory_order_relaxed);
    dead_waiting += port.dead_waiting.load(std::memory_order_relaxed);
    consumers += port.consumers.load(std::memory_order_relaxed);
    resident += port.resident.load(std::memory_order_relaxed);
    const auto since = port.head_since.load(std::memory_order_relaxed);
    if (since != 0 && (head_since == 0 || since < head_since)) head_since = since;
    if (!port.stream) return;
    ++streams;
    stream_messages += port.ready.load(std::memory_order_relaxed);
    stream_segments += port.stream->segments.load(std::memory_order_relaxed);
    stream_bytes += port.ready_size.load(std::memory_order_relaxed);
    stream_readers += port.consumers.load(std::memory_order_relaxed);
    lag_max = std::max(lag_max, port.stream->lag_max.load(std::memory_order_relaxed));
  }
};

void add_bin(const message_trash& bin, metric_lines& lines) {
  std::uint64_t count = 0, size = 0;
  bin.for_each([&](const trash_entry& entry) {
    count += entry.count;
    size += entry.size;
  });
  lines.gauge("posthorn_bin_messages", "Messages in the trash: removed by an operator, and restorable.",
              count);
  lines.gauge("posthorn_bin_bytes", "Total body size of the messages in the trash.", size);
}

void add_transactions(const transaction_service& manager, metric_lines& lines) {
  std::uint64_t count = 0;
  for (const auto& one : manager.unfinished()) {
    if (const auto* const part = std::get_if<part_record>(&one); part != nullptr && !part->is_committed)
      ++count;
  }
  lines.gauge("posthorn_transactions_in_doubt", "Prepared parts that wait for their outcome.", count);
}

void add_kafka_transactions(const std::vector<std::shared_ptr<vhost_port>>& vhosts, std::int64_t now,
                            metric_lines& lines) {
  auto oldest = now;
  for (const auto& vhost : vhosts) {
    const auto snapshot = vhost->snapshot();
    for (std::int32_t index = 0; index < kafka::coordinator_count; ++index) {
      const auto coordinator = kafka::find_coordinator(*snapshot, index);
      const auto port = coordinator ? leading_port(*coordinator) : nullptr;
      if (const auto since = port ? port->head_since.load() : 0; since != 0) oldest = std::min(oldest, since);
    }
  }
  lines.gauge("posthorn_kafka_oldest_transaction_seconds", "Age of the oldest unfinished Kafka transaction.",
              static_cast<std::uint64_t>(now - oldest) / 1000);
}

void add_mailboxes(const std::vector<std::shared_ptr<vhost_port>>& vhosts, const actor_directory& actors,
                   std::int64_t now, metric_lines& lines) {
  mailbox_totals all;
  std::uint64_t queues = 0, exchanges = 0, bindings = 0, in_exchanges = 0, blocked = 0, awake = 0;
  for (const auto& vhost : vhosts) {
    const auto snapshot = vhost->snapshot();
    queues += snapshot->queue_count();
    exchanges += snapshot->exchange_count();
    bindings += snapshot->binding_count();
    snapshot->for_each_exchange([&](const exchange_state& exchange) {
      if (!exchange.delays || !exchange.own_mailbox) return;
      in_exchanges += working_port { *exchange.own_mailbox } -> ready.load(std::memory_order_relaxed);
      blocked += working_port { *exchange.own_mailbox } -> dead_waiting.load(std::memory_order_relaxed);
    });
    snapshot->for_each_queue([&](const queue_ptr& queue) {
      if (queue->is_hidden()) return;
      // A queue counts at its home only, so that the nodes of a cluster add up.
      if (queue->of_actor || (queue->port && working_port { *queue } -> is_proxy())) {
        --queues;
      } else if (queue->port) {
        all.add(*working_port{*queue});
      }
    });
  }
  const auto consumers = all.consumers;  // The handlers of actors do not count.
  actors.each_awake([&](const std::string&, const queue_port& port) {
    if (!port.durable) return;  // the mailbox of a client that waits for answers
    ++awake;
    all.add(port);
  });
  const auto asleep = actors.messages_asleep();
  all.ready += asleep.ready;
  all.delayed += asleep.delayed;
  if (asleep.head_since != 0 && (all.head_since == 0 || asleep.head_since < all.head_since))
    all.head_since = asleep.head_since;
  lines.gauge("posthorn_queues", "Queues.", queues);
  lines.gauge("posthorn_durable_actors_awake", "Durable actors that are in memory.", awake);
  lines.gauge("posthorn_exchanges", "Exchanges.", exchanges);
  lines.gauge("posthorn_bindings", "Bindings.", bindings);
  lines.gauge("posthorn_exchange_messages_delayed", "Messages waiting in delayed-message exchanges.",
              in_exchanges);
  lines.gauge("posthorn_exchange_messages_blocked", "Due messages that wait in exchanges for a full queue.",
              blocked);
  lines.gauge("posthorn_consumers", "Consumers.", consumers);
  lines.gauge("posthorn_messages_ready", "Messages ready for delivery.", all.ready);
  lines.gauge("posthorn_stream_messages", "Ready messages that streams and partitions retain.",
              all.stream_messages);
  lines.gauge("posthorn_oldest_message_seconds", "Age of the oldest message at the head of any queue.",
              all.head_since == 0
                  ? 0
                  : static_cast<std::uint64_t>(std::max<std::int64_t>(0, now - all.head_since)) / 1000);
  lines.gauge("posthorn_messages_unacknowledged", "Messages delivered but not yet acknowledged.", all.held);
  lines.gauge("posthorn_messages_delayed", "Requeued messages waiting for a delayed retry.", all.delayed);
  lines.gauge("posthorn_dead_letters_waiting", "Dead letters that cannot be routed yet.", all.dead_waiting);
  lines.gauge("posthorn_streams", "Queues of the type stream.", all.streams);
  lines.gauge("posthorn_stream_segments", "Segments of all streams.", all.stream_segments);
  lines.gauge("posthorn_stream_bytes", "Bytes of messages that can be read in streams.", all.stream_bytes);
  lines.gauge("posthorn_stream_readers", "Consumers of streams.", all.stream_readers);
  lines.gauge("posthorn_stream_reader_lag_max", "Largest lag of any stream consumer, in messages.",
              all.lag_max);
  lines.gauge("posthorn_messages_resident_bytes", "Memory used by messages.", all.resident);
}

void add_publishes(const node_context& node, metric_lines& lines) {
  const auto &publishes = node.publishes, &uploads = node.uploads;
  lines.gauge("posthorn_publishes_bytes", "Memory used by publishes in flight to their queues and the disk.",
              publishes.used());
  lines.gauge("posthorn_uploads_bytes", "Memory used by partly received large messages.", uploads.used());
  lines.gauge("posthorn_transactions_bytes", "Memory used by publishes in uncommitted transactions.",
              static_cast<std::uint64_t>(std::max<std::int64_t>(0, node.transactions.load())));
  lines.gauge("posthorn_publishes_max_bytes",
              "Memory limit for publishes in flight, above which publishers are blocked.", publishes.max());
  lines.gauge("posthorn_publishers_waiting", "Connections blocked by the memory limit for publishes.",
              publishes.waiting() + uploads.waiting());
  lines.counter("posthorn_publishers_waits_total",
                "Times that a connection was blocked by the memory limit for publishes.",
                publishes.waits() + uploads.waits());
}

// How many messages each kind of actors has to handle, and how long the slowest of its actors has stood still with some.

}  // namespace

std::string broker::metrics() const {
  metrics_text out;
  out.add_all(shared().system.metrics());
  metric_lines lines{out};
  add_mailboxes(vhosts(), *shared().durable, shared().now(), lines);
  add_kept_metrics(shared(), vhosts(), out);
  add_publishes(shared(), lines);
  add_transactions(*shared().transaction_manager, lines);
  add_kafka_transactions(vhosts(), shared().now(), lines);
  add_bin(shared().bin, lines);
  shared().durable->add_metrics(out);
  shared().quotas->add_metrics(out);
  load().add_metrics(out);
  add_key_metrics(shared(), out);
  auth_chain_->add_metrics(out);
  if (const auto* exporter = shared().exporter) exporter->add_metrics(out);
  const auto s = store_->space(false);
  lines.gauge("posthorn_store_file_bytes", "Size of the store's file.", s.file_size);
  lines.gauge("posthorn_store_map_bytes", "Maximum size of the store.", s.map_size);
  lines.gauge("posthorn_disk_free_bytes", "Free space of the store's file system.", s.disk_free);
  lines.gauge("posthorn_disk_free_min_bytes", "Free space below which publishers are blocked.",
              shared().disk_free_min);
  lines.gauge("posthorn_store_reserve_bytes",
              "Disk space reserved for writes that free space; new messages cannot use it.",
              std::min(s.ahead + (s.ahead < s.reserve ? store_->space(true).reusable : 0), s.reserve));
  const auto& figures = shared().figures;
  out.durations("posthorn_publish_confirm_seconds",
                "Latency from publish to confirm, sampled on one message at a time per channel.",
                figures.until_confirmed);
  out.durations("posthorn_publish_acknowledge_seconds",
                "Latency from enqueue to acknowledgement, sampled on one message at a time per queue.",
                figures.until_acknowledged);
  out.durations("posthorn_store_sync_seconds", "Time that the disk takes to sync a commit.",
                store_->sync_times());
  const auto log = store_->figures_of_log();
  out.begin("posthorn_store_log_commits_total", "counter",
            "Commits written to the store's write-ahead log instead of its tables.");
  out.add(log.commits);
  lines.gauge("posthorn_store_log_waiting_bytes",
              "Bytes of messages and turns that are only in the store's write-ahead log.", log.waiting);
  lines.gauge("posthorn_store_log_failed",
              "1 when the store's log could not be created or written: small commits take longer.",
              log.fault.empty() ? 0 : 1);
  lines.gauge("posthorn_queues_unread",
              "Queues whose messages are not yet loaded from the store after a start.", unread_queue_count());
  if (const auto& copies = store_->replicas().writer(); shared().others != nullptr) {
    lines.gauge("posthorn_store_replicas_waiting_bytes",
                "Committed changes of Raft groups that are not yet written to the store.",
                copies.waiting_size());
    out.begin("posthorn_store_replicas_written_total", "counter",
              "Replicated messages that stayed long enough to reach the store's tables.");
    out.add(copies.written_count());
  }
  lines.gauge("posthorn_store_removals_wait",
              "1 while acknowledgements and other removals cannot be saved because the disk is full.",
              shared().removals_wait ? 1 : 0);
  lines.gauge("posthorn_disk_alarm", "1 while the disk alarm blocks publishers.",
              alarms_.of(resource::disk).is_raised() ? 1 : 0);
  lines.gauge("posthorn_memory_high_watermark_bytes",
              "Memory use above which publishers are blocked; 0 means no limit.",
              settings_.memory_high_watermark);
  std::array<std::uint64_t, all_problem_kinds.size()> counts{};
  for (const auto& one : problems()) counts[static_cast<std::size_t>(one.what)] += one.count;
  out.begin("posthorn_problems", "gauge", "Current problems, as listed by `posthorn status`.");
  for (const auto what : all_problem_kinds)
    out.add(counts[static_cast<std::size_t>(what)], {{"code", to_string(what)}});
  out.begin("posthorn_discards_total", "counter",
            "Messages and subscriptions that were discarded without a request to do so.");
  for (std::size_t index = 0; index < discard_cause_count; ++index) {
    const auto cause = static_cast<discard_cause>(index);
    out.add(context().discards.total(cause), {{"cause", to_string(cause)}});
  }
  out.begin("posthorn_messages_removed_total", "counter",
            "Messages that have left a queue or an actor without an acknowledgement.");
  for (std::size_t index = 0; index < departure_names.size(); ++index) {
    const auto why = static_cast<departure>(index);
    if (!is_acknowledgement(why))
      out.add(context().discards.total(why), {{"reason", departure_names.at(index)}});
  }
  lines.gauge("posthorn_memory_alarm", "1 while the memory alarm blocks publishers.",
              alarms_.of(resource::memory).is_raised() ? 1 : 0);
  return out.text();
}

}  // namespace posthorn

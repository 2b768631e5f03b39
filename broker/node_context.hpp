// The state that all actors of a node share. The broker makes it before the first actor, and it outlives the last.
//
// Threads   everything here may be used from any thread.
#pragma once

#include "actors/node_clock.hpp"
#include "actors/supervisor_state.hpp"
#include "actors/worker.hpp"
#include "base/log_rate_limiter.hpp"
#include "broker/fault_plan.hpp"
#include "broker/interfaces/journal.hpp"
#include "broker/interfaces/other_nodes.hpp"
#include "broker/log_severity.hpp"
#include "broker/messages.hpp"
#include "broker/publishing/message_tracer.hpp"
#include "broker/queues/clients/publish_budget.hpp"
#include "broker/queues/repair/trash.hpp"
#include "broker/queues/writing/deferred_writes.hpp"
#include "broker/queues/writing/shared_ciphertexts.hpp"
#include "broker/silence_limits.hpp"
#include "broker/telemetry/discards.hpp"
#include "broker/telemetry/flow_meter.hpp"
#include "broker/telemetry/node_stats.hpp"
#include "broker/telemetry/problems.hpp"
#include "broker/telemetry/trace_context.hpp"
#include "broker/transaction_settings.hpp"
#include "mailbox/queue/mailbox.hpp"
#include "persist/store.hpp"

#include <caf/telemetry/counter.hpp>
#include <caf/telemetry/histogram.hpp>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <thread>
#include <utility>

namespace posthorn {

struct node_context;

struct node_counters {
  explicit node_counters(caf::actor_system& system);

  caf::telemetry::int_counter* published;  // messages that reached a queue, once for each queue
  caf::telemetry::int_counter* delivered;
  caf::telemetry::int_counter* acknowledged;
  caf::telemetry::int_counter* confirmed;      // publishes answered
  caf::telemetry::int_counter* dead_lettered;  // messages that a queue gave up
  caf::telemetry::int_counter* consumer_timeouts;
  caf::telemetry::int_counter* dead_letter_retries;  // found no way, and were kept to be tried again
  caf::telemetry::int_counter* headers_oversized;    // deliveries that do not fit a frame of their client
  caf::telemetry::int_counter* unroutable;           // publishes that reached no queue
  caf::telemetry::int_counter* deduplicated;         // publishes that an exchange had seen before
  caf::telemetry::int_counter* ids_evicted;          // from the full cache of a deduplicating exchange
  caf::telemetry::int_counter* connections_opened;
  caf::telemetry::int_counter* connections_closed;
  caf::telemetry::int_counter* commits;
  caf::telemetry::int_counter* commit_failures;
  caf::telemetry::int_counter* messages_written;
  caf::telemetry::int_counter* bytes_written;
  caf::telemetry::dbl_histogram* commit_seconds;
  caf::telemetry::int_counter* actor_events[8];  // by supervisor_effects::event_kind
  caf::telemetry::int_counter* ack_waits_expired;
  caf::telemetry::int_counter*
      scanned;  // messages that queues and streams examined for selectors and browsers
  caf::telemetry::int_counter* browsed;
  caf::telemetry::int_counter* scheduled;
  caf::telemetry::int_counter* unpermitted_sends;
  caf::telemetry::int_counter* replicas_patched;
  caf::telemetry::int_counter* offsets_corrected;
  caf::telemetry::int_counter* subscribed;

  void count(supervisor_effects::event_kind kind) noexcept {
    actor_events[static_cast<std::size_t>(kind)]->inc();
  }
};

namespace kafka {
struct topic_defaults;
}
struct link_reports;
struct supervision_event;
class direct_answers;
class simulation;
class actor_directory;
class actor_registry;
class causal_stamps;
class committer_logic;
class leader_calls;
class metadata_log;
class quota_registry;
class replication;
class span_exporter;
class transaction_service;
class unread_queues;
class reader_threads;

// The committer's address, with the messages that wait for it (actors/worker.hpp).
struct committer_port {
  static constexpr const char* kind = "posthorn.committer";

  explicit committer_port(node_context& node);
  ~committer_port();
  // In the source, as with all ports: who includes this need not compile the inbox.
  void post(committer_message message);
  [[nodiscard]] committer_logic& logic() noexcept { return *state; }

  inbox<committer_message, 1024> in;  // Growing it for each commit took 1.1 % of a turn.
  actor_status status;
  std::unique_ptr<committer_logic> state;  // used by its actor only
};

struct node_context {
  // `clocks`: those of a test; none: the machine's.
  explicit node_context(caf::actor_system& s, posthorn::store& st, node_clock::source clocks = {})
      : system{s}, store{st}, counters{s}, clock{std::move(clocks)} {}

  caf::actor_system& system;
  posthorn::store& store;                      // only the committer writes to it
  std::unique_ptr<posthorn::journal> journal;  // of every mailbox; fixed before the first one
  std::string node_name;                       // fixed before the first actor
  node_counters counters;
  node_stats figures;
  fault_plan faults;
  mailbox_limits limits;                     // resident_max is for all mailboxes together
  std::atomic<std::int64_t> resident{0};     // bytes of memory that messages take
  std::atomic<std::int64_t> resident_in{0};  // mailboxes that hold them
  // Says how many bytes of messages a mailbox may keep in memory. It has `mine` now, and had `counted` when it last asked.
  // When all mailboxes together exceed the budget, each keeps a little, and all of them no more than the budget once again.
  [[nodiscard]] std::size_t share_memory(std::size_t mine, std::int64_t& counted) noexcept {
    constexpr std::size_t little = std::size_t{256} << 10, least = std::size_t{4} << 10;
    const auto change = static_cast<std::int64_t>(mine) - counted;
    const auto all = change == 0 ? resident.load(std::memory_order_relaxed)
                                 : resident.fetch_add(change, std::memory_order_relaxed) + change;
    if ((mine == 0) != (counted == 0)) [[unlikely]]
      resident_in.fetch_add(mine == 0 ? -1 : 1, std::memory_order_relaxed);
    counted += change;
    if (all <= static_cast<std::int64_t>(limits.resident_max)) return limits.resident_max;
    const auto mailboxes = std::max<std::int64_t>(1, resident_in.load(std::memory_order_relaxed));
    const auto share = limits.resident_max / static_cast<std::size_t>(mailboxes);
    return std::min(limits.resident_max, std::clamp(share, least, little));
  }
  void forget_share(std::int64_t counted) noexcept { (void)share_memory(0, counted); }
  publish_budget publishes;                   // on their way to their queues
  publish_budget uploads;                     // large ones, of which parts have come
  std::atomic<std::int64_t> transactions{0};  // bytes that uncommitted transactions of clients hold
  std::uint64_t disk_free_min = 0;            // bytes
  std::atomic<bool> disk_low{false};
  std::atomic<bool> removals_wait{false};  // acknowledgements and the like found no room on the disk
  std::shared_ptr<committer_port> committer;
  deferred_writes deferred;
  message_trash bin;
  unread_queues* unread = nullptr;         // fixed before the first queue
  quota_registry* quotas = nullptr;        // the same
  reader_threads* readers = nullptr;       // the same
  leader_calls* calls = nullptr;           // the same
  transaction_settings transaction_times;  // the same
  silence_limits silence;                  // the same
  // The broker sets this before the first queue.
  transaction_service* transaction_manager = nullptr;
  // The committer sets this when more than one mailbox writes, or a vhost does. Then each hands over less at a time, so that
  // none waits long for another's commit.
  std::atomic<bool> is_store_shared{false};
  // Any thread: to the committer.
  void to_committer(committer_message message) { committer->post(std::move(message)); }

  // The node's place in its cluster, fixed before the first actor. The pointers of a node alone are null.
  node_number number{};
  std::uint64_t incarnation = 0;
  metadata_log* schema = nullptr;
  other_nodes* others = nullptr;
  replication* groups = nullptr;
  causal_stamps* stamps = nullptr;
  // Why clients should use another member. management/peers/member_watch.hpp sets it.
  enum class outage_kind : std::uint8_t { none, no_majority, disk_hangs };
  std::atomic<outage_kind> outage{outage_kind::none};
  // Whether the queue or exchange of this id lives here.
  [[nodiscard]] bool is_home(mailbox_id id) const noexcept {
    return others == nullptr || home_of(id) == number;
  }

  // Users, permissions and policies: broker/interfaces/catalog_port.hpp. Fixed before the first actor.
  std::shared_ptr<access_port> access;

  // The virtual host that routes messages to durable actors, and the registry of these actors.
  std::weak_ptr<vhost_port> actors_vhost;
  std::shared_ptr<actor_registry> actors;  // for the layers above the broker
  actor_directory* durable = nullptr;      // the same object, for the broker
  std::function<void()> on_reminders;      // some were set or cancelled; in the committer
  // See broker/journal/written_timers.hpp.
  std::atomic<bool> has_unreported_timers{false};

  // Called for each event of the actors' tree, in the supervisors' actors.
  std::function<void(const supervision_event&)> on_supervision_event;
  // How often the node's own actors may fail before the node gives up and starts again from disk. Killing them as fast
  // as an operator can is not often.
  static constexpr restart_intensity restart_limit{1000, std::chrono::seconds{10}};

  // `now` is what durations are counted by, in milliseconds since 1970; what people are shown is `clock.date`.
  node_clock clock;
  [[nodiscard]] std::int64_t now() const { return clock.now(); }

  // The last id of its kind that was given out. Those of consumers and connections need not survive a restart.
  std::atomic<std::uint64_t> last_event{0};  // of the record of the tree; the committer's
  std::atomic<std::uint64_t> last_mailbox{0}, last_binding{0}, last_connection{0}, last_consumer{0};
  template <class Id>
  [[nodiscard]] static Id next_id(std::atomic<std::uint64_t>& last) noexcept {
    return {last.fetch_add(1, std::memory_order_relaxed) + 1};
  }

  // For exchanges that choose by chance: see passage.
  std::atomic<std::uint64_t> last_chance{0};
  [[nodiscard]] std::uint64_t next_chance() noexcept {
    return last_chance.fetch_add(1, std::memory_order_relaxed);
  }

  // Marks a message that goes to so many queues, if they are several: see `fanned_out`.
  void mark_fan_out(envelope_ptr& message, std::size_t queue_count) {
    if (queue_count > 1)
      message = fanned_out(std::move(message), last_fan_out.fetch_add(1, std::memory_order_relaxed) + 1);
  }
  std::atomic<std::uint32_t> last_fan_out{0};
  shared_ciphertexts ciphertexts;

  // Set by the AMQP door while it is open.
  std::atomic<std::shared_ptr<const direct_answers>> answers;

  // Null until the Kafka gateway has started.
  std::atomic<std::shared_ptr<const kafka::topic_defaults>> topic_defaults;

  // Null while no shovel or federation link runs here: broker/telemetry/link_reports.hpp.
  std::atomic<std::shared_ptr<const link_reports>> links;

  problem_list problems;  // with the actors
  problem_list advice;    // health checks ignore these problems
  // A door that has a certificate says here when that ends, in milliseconds since 1970; 0: none has.
  std::atomic<std::int64_t> certificate_ends_at{0};
  std::atomic<std::int64_t> cluster_certificate_ends_at{0};  // the same for the links between nodes
  // The program's tracer; may be null. Called for each turn of a durable actor that belongs to a trace, in its actor. Set
  // before the first kind of actors.
  std::function<void(const trace_span&)> on_span;
  // Sends spans to an OpenTelemetry collector; null unless that is configured. Fixed before the first actor.
  span_exporter* exporter = nullptr;

  // Every publish reads its flags, so it stands apart from the counters that are written all the time.
  message_tracer tracer{system};
  flow_meter flows;

  // The broker stops: no actor that ends now comes back before the next start.
  std::atomic<bool> stopping{false};

  // A point at which tests end the process; or only this node, by an exception that its actor does not catch.
  void reached(std::string_view point) {
    if (faults.crash_at.empty() && simulated == nullptr) [[likely]]
      return;
    at_fault_point(point);
  }
  void at_fault_point(std::string_view point);
  std::atomic<unsigned> times_reached{0};

  // Set for a test's node: everything runs on the thread that drives it, in virtual time. Null otherwise.
  simulation* simulated = nullptr;

  // Logs one line; any thread.
  using severity = log_severity;
  std::function<void(severity, const std::string&)> log;
  // For turns that fail, and for messages that durable actors give up: there may be many at a time.
  log_rate_limiter failures, deaths;
  // The store cannot be trusted any more: logs it and ends the process. Does not return.
  std::function<void(const std::string&)> on_fatal;
  // The same after a failed read or write of the store. It adds the remedy.
  std::function<void(const std::string&)> on_store_failure;
  // The disk has become low, or is no longer.
  std::function<void(bool)> on_disk_low;
  // Once a second, in the committer, so that it must not take long. May be none.
  std::function<void()> on_watch;

  discard_log discards{*this};
};

}  // namespace posthorn

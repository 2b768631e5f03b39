// The settings with which a node starts. posthorn/ includes this header, so it must not include CAF.
#pragma once

#include "access/password.hpp"
#include "base/key_sources.hpp"
#include "base/result.hpp"
#include "broker/fault_plan.hpp"
#include "broker/log_severity.hpp"
#include "broker/silence_limits.hpp"
#include "broker/transaction_settings.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace posthorn {

class other_nodes;
class simulation;
struct auth_settings;
struct recovery_progress;

// The administrator of a new node, and the virtual host of that user. Without a name, a new node has no user.
struct first_user {
  std::string name = "guest";             // the login name
  secret password{std::string{"guest"}};  // only its hash is stored
  std::string vhost = "/";                // created if it is not "/"
};

// How a node exports its spans to an OpenTelemetry collector, by OTLP over HTTP. See
// docs/operating/tracing.md.
struct otlp_settings {
  // The collector's URL, such as "http://localhost:4318". Without a path, /v1/traces is added. If empty, nothing is exported.
  std::string endpoint{};
  // Names and values of extra request headers, for authentication. The values are never logged.
  std::vector<std::pair<std::string, std::string>> headers{};
  std::string ca_file{};                     // PEM certificates that https trusts; if empty, the system's
  std::string service_name = "posthorn";     // the resource attribute service.name
  std::chrono::milliseconds interval{1000};  // the longest that a span waits for its batch to fill
  std::chrono::milliseconds timeout{10000};  // for one request
  std::size_t queue_max = 8192;              // spans that wait for export; further ones are dropped
};

// How a node is started. The defaults suit a node that has its machine to itself.
struct broker_settings {
  std::string node_name = "posthorn";             // the name that operators see
  std::filesystem::path data_directory{};         // created if missing; used by one node at a time
  std::uint64_t map_size = 0;                     // bytes; 0: the size of the file system
  std::uint64_t disk_free_min = 0;                // bytes; 0: the smaller of 50 MB and 5 % of the file system
  std::chrono::milliseconds consumer_timeout{0};  // default for quorum queues; 0: none [amqp 54]
  std::chrono::milliseconds dead_letter_retry{5000};      // for unroutable dead letters [amqp 64]
  std::uint64_t kept_size_max = std::uint64_t{1} << 30U;  // bytes of kept messages in each virtual host
  std::uint64_t memory_messages_max = std::uint64_t{128} << 20;  // bytes of memory for messages
  std::uint64_t memory_publishes_max = std::uint64_t{32} << 20;  // the same for incoming publishes
  // Publishers are blocked while the process uses more bytes of private memory than this; 0: never.
  std::uint64_t memory_high_watermark = 0;
  // Durable actors in memory may take this many bytes. 0: a quarter of the watermark, and at most 1 GiB.
  std::uint64_t memory_actors_max = 0;
  // The number of threads for the node's actors, and again for the program's actors; 0: one per CPU core.
  unsigned threads = 0;
  password_cost passwords{};  // the cost of new password hashes
  // The algorithm for new password hashes. RabbitMQ can also read SHA-256 hashes.
  password_hash::scheme password_scheme = password_hash::scheme::argon2id;
  // Called once, when the store is new; an error aborts the start. If unset, the user is guest.
  std::function<result<first_user>()> find_first_user{};
  fault_plan faults{};  // Not part of the API: Posthorn's own tests plant defects with it.
  // Called on any thread. If unset, important lines go to standard error.
  std::function<void(log_severity, const std::string&)> log{};
  // Called repeatedly while the store is read at startup, on the thread that starts the broker.
  std::function<void(const recovery_progress&)> on_progress{};
  // Set for a test's node (posthorn/testing.hpp), which runs on the test's thread, in virtual time. Outlives the broker.
  simulation* simulated = nullptr;
  // Set by cluster_node::prepare. Null on a standalone node.
  std::shared_ptr<other_nodes> others{};
  // If the store has more bytes of messages than this, its queues are read after startup, starting with those
  // that clients wait for.
  std::uint64_t read_at_start_max = std::uint64_t{64} << 20;
  otlp_settings otlp{};  // export of spans; off by default
  // Logins by OAuth 2 and LDAP (broker/auth/auth_settings.hpp). If null, only local users exist.
  std::shared_ptr<const auth_settings> auth{};
  key_sources keys{};  // With a master key, the node encrypts what it stores: docs/operating/encryption.md.
  transaction_settings transactions{};  // their timeouts
  silence_limits silence{};             // of workers, and of other members
};

}  // namespace posthorn

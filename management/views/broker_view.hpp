// The broker, as the management API shows it: its queues, the node at a glance, its health, and who may log in.
//
// Threads   plain values; the interface is called on the HTTP server's threads, several at a time.
#pragma once

#include "access/login_origin.hpp"
#include "broker/telemetry/link_reports.hpp"
#include "management/views/rated_counter.hpp"

#include <boost/json/value.hpp>

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

namespace posthorn {
class identity;
}

namespace posthorn::http {

// An argument of a queue, as far as JSON can say it.
using argument_value =
    std::variant<std::nullptr_t, bool, std::int64_t, double, std::string, boost::json::value>;

// The figures that only streams have, as they were a moment ago.
struct stream_summary {
  std::uint64_t segments = 0;
  std::uint64_t first_offset = 0, next_offset = 0;  // equal: nothing can be read
  std::uint64_t lag_max = 0;                        // messages that the slowest reader has still to read
  std::vector<std::uint64_t> lags;  // the same for each reader, descending; no more than the longest ones
};

struct queue_summary {
  std::string name;
  std::string vhost = "/";
  std::string type = "classic";
  std::string state = "running";
  std::string node;
  bool durable = false;
  bool auto_delete = false;
  bool exclusive = false;
  std::vector<std::pair<std::string, argument_value>> arguments;
  // The names of the policies that apply to it, and what they say together.
  std::optional<std::string> policy, operator_policy;
  std::vector<std::pair<std::string, argument_value>> policy_definition;
  std::uint64_t messages_ready = 0;
  std::uint64_t messages_unacknowledged = 0;
  double ready_rate = 0, unacknowledged_rate = 0;  // by how much they change per second
  queue_figures_shown passed{};                    // since the start
  std::uint64_t messages_delayed = 0;              // came back, and wait for their next try
  std::uint64_t messages_dead_waiting = 0;         // dead letters that no queue has taken yet
  std::uint64_t message_bytes = 0;
  // The message whose turn is next came then, in milliseconds since 1970; 0: there is none.
  std::int64_t head_since = 0;
  std::int64_t head_timestamp = 0;  // that message's property, in seconds; 0 if it has none
  std::uint64_t consumers = 0;
  std::uint64_t memory = 0;  // bytes that the queue holds in memory
  std::optional<stream_summary> stream;
  std::uint64_t group = 0;  // 0: it is not replicated
  // The members are the nodes of its voting replicas; those of them that run are online.
  std::vector<std::string> members{}, online{};
};

// All messages of the node since the start, in the order of its figures.
inline constexpr std::array<rated_counter_name, 12> node_figure_names = {
    {{"publish", "publish_details"},
     {"confirm", "confirm_details"},
     {"return_unroutable", "return_unroutable_details"},
     {"drop_unroutable", "drop_unroutable_details"},
     {"deliver", "deliver_details"},
     {"deliver_no_ack", "deliver_no_ack_details"},
     {"get", "get_details"},
     {"get_no_ack", "get_no_ack_details"},
     {"get_empty", "get_empty_details"},
     {"ack", "ack_details"},
     {"redeliver", "redeliver_details"},
     {"disk_writes", "disk_writes_details"}}};
// Connections, channels and queues that come and go, in the order of their figures.
inline constexpr std::array<rated_counter_name, 7> churn_names = {
    {{"connection_created", "connection_created_details"},
     {"connection_closed", "connection_closed_details"},
     {"channel_created", "channel_created_details"},
     {"channel_closed", "channel_closed_details"},
     {"queue_declared", "queue_declared_details"},
     {"queue_created", "queue_created_details"},
     {"queue_deleted", "queue_deleted_details"}}};

// All queues of a virtual host together.
struct vhost_totals_summary {
  rated_counter ready, unacknowledged;
  queue_figures_shown passed{};

  [[nodiscard]] rated_counter messages() const noexcept {
    return {ready.value + unacknowledged.value, ready.rate + unacknowledged.rate};
  }
};

struct listener_summary {
  std::string protocol;  // "amqp", "amqp/ssl", "http", "https"
  std::string address;
  std::uint16_t port = 0;
  std::string node{};  // is set if it is another node's
};

// How many logins there were since the start, or since somebody counted anew.
struct login_attempts_summary {
  std::string protocol;  // "http", "amqp091"
  std::uint64_t accepted = 0, refused = 0;
};

struct node_summary {
  std::string name;
  std::string product_version;
  std::uint64_t uptime_ms = 0;
  std::uint64_t connections = 0;
  std::uint64_t channels = 0;
  std::uint64_t consumers = 0;
  std::uint64_t exchanges = 0;
  std::uint64_t queues = 0;
  std::uint64_t messages_ready = 0;
  std::uint64_t messages_unacknowledged = 0;
  double ready_rate = 0, unacknowledged_rate = 0;  // by how much they change per second
  std::array<rated_counter, node_figure_names.size()> passed{};
  std::array<rated_counter, churn_names.size()> churn{};
  std::vector<listener_summary> listeners{};
  // The process and its store, in bytes.
  std::uint64_t memory_used = 0;
  std::uint64_t store_used = 0;
  std::uint64_t disk_free = 0;
  std::uint64_t disk_free_min = 0;
  bool disk_alarm = false;
  // Messages in queues take so much of the memory, and those on their way there so much.
  std::uint64_t messages_memory = 0, publishes_memory = 0;
  std::uint64_t memory_limit = 0;  // 0: none
  bool memory_alarm = false;
  // The process.
  std::uint64_t process_id = 0, processors = 0, files_open = 0, files_max = 0, actors = 0;
  std::string data_directory{};
  std::optional<int> certificate_days{};  // until the node's certificate ends; none: it has none
  // Only the metrics of a node in a cluster have these.
  std::uint64_t nodes_down = 0;
  std::string cluster_id{};
  // Parts of `messages_ready` and `consumers`. They are counted only in a summary of all virtual hosts.
  std::uint64_t stream_messages = 0, classic_messages = 0;
  std::vector<login_attempts_summary> logins{};  // Only the metrics have these.
};

// Which metrics of queues are wanted.
struct metrics_choice {
  bool is_detailed = false;                             // only some families, by other names; false: all
  std::vector<std::string> families{};                  // "queue_coarse_metrics"
  std::vector<std::string> vhosts{};                    // empty: all
  std::function<bool(std::string_view name)> chosen{};  // null: all
};

// Something that is wrong until it passes, or somebody mends it.
struct problem_summary {
  std::string code;        // "given_up"
  std::string path;        // of the actor, or the name of a queue
  std::string reason;      // a sentence
  std::string remedy;      // the command that mends it, or shows more
  std::int64_t since = 0;  // milliseconds since 1970; 0: unknown
  std::uint64_t count = 1;
  std::string vhost{};  // is set if `path` is the name of a queue
  std::string node{};   // is set if another node of the cluster has the problem
};

enum class login : std::uint8_t {
  accepted,
  refused,        // no such user, or another password
  loopback_only,  // the user may come in from this machine only
  overloaded,     // too many passwords wait to be checked
};

struct chain_verdict {
  login verdict = login::refused;
  std::shared_ptr<const identity> external{};  // null for a local user
  bool is_provider_down = false;
};

// Every function answers from what it has: it never waits for an actor, the disk or a lock that is held over either.
class broker_view {
public:
  virtual ~broker_view() = default;

  // Lists the queues of this virtual host, or of all, in the order of their names: `which.count` of them at most, from
  // `which.first` on. Nothing: there is no such virtual host.
  struct range {
    std::size_t first = 0;
    std::size_t count = SIZE_MAX;
    std::function<bool(std::string_view name)> chosen{};    // null: all are
    std::function<bool(std::string_view vhost)> is_seen{};  // null: all are
    std::string sort{};                                     // a field, instead of the name; empty: by name
    bool is_reverse = false;
    std::string node{};  // only queues that this node owns or leads; empty for all
    bool with_actors = true, only_streams = false;
    std::function<bool(std::string_view name)> is_actor_seen{};  // null: all are
  };
  struct listed_queues {
    std::vector<queue_summary> queues;
    std::size_t total = 0;       // all that were chosen, also before and behind this range
    std::size_t unfiltered = 0;  // all that there are
    bool is_ordered = false;     // by the field that was asked for; false: then all of them are here, by name
  };
  [[nodiscard]] virtual std::optional<listed_queues> list_queues(std::optional<std::string_view> vhost,
                                                                 range which) const = 0;
  // Nothing, if there is no such virtual host or queue.
  [[nodiscard]] virtual std::optional<queue_summary> show_queue(std::string_view vhost,
                                                                std::string_view name) const = 0;
  // `is_seen` says of which virtual hosts the objects and messages count; null: of all.
  [[nodiscard]] virtual node_summary overview(
      const std::function<bool(std::string_view vhost)>& is_seen) const = 0;
  [[nodiscard]] virtual vhost_totals_summary vhost_totals(std::string_view /*vhost*/) const { return {}; }
  // The settings in effect, as a file of settings has them. No password is among them.
  [[nodiscard]] virtual std::string settings_text() const { return {}; }
  [[nodiscard]] virtual std::string node_name() const { return overview(nullptr).name; }
  // A cluster has this name until somebody gives it one.
  [[nodiscard]] virtual std::string oldest_node_name() const { return node_name(); }
  // The answer comes on any thread, or at once.
  virtual void check_login(std::string user, std::string password, bool remote_is_loopback,
                           std::function<void(login)> answer, login_origin from) const = 0;
  // Checks a user whose certificate has shown who it is.
  [[nodiscard]] virtual login check_certified(std::string_view /*user*/, bool /*remote_is_loopback*/) const {
    return login::refused;
  }
  // Whether the chain of back ends contains "oauth2", "ldap" or "internal". False for all if none is configured.
  [[nodiscard]] virtual bool has_auth_backend(std::string_view /*name*/) const { return false; }
  [[nodiscard]] bool has_external_logins() const {
    return has_auth_backend("oauth2") || has_auth_backend("ldap");
  }
  // Asks the chain, and records a refusal. Without a password, the client's certificate has named the user.
  virtual void check_in_chain(const std::string& /*user*/, const std::optional<std::string>& /*password*/,
                              bool /*remote_is_loopback*/,
                              const std::function<void(const chain_verdict&)>& answer,
                              const login_origin& /*from*/) const {
    answer({});
  }
  [[nodiscard]] virtual std::vector<login_attempts_summary> login_attempts() const { return {}; }
  // Keeps an event of it.
  virtual void note_refused_login(const std::string& /*user*/, const std::string& /*address*/) const {}
  // Counts anew.
  virtual void forget_login_attempts() const {}
  // Why the node cannot do its work; nothing: it can.
  [[nodiscard]] virtual std::optional<std::string> unhealthy_reason() const = 0;
  // Why acknowledgements cannot be kept just now; nothing: they can.
  [[nodiscard]] virtual std::optional<std::string> unkept_reason() const { return std::nullopt; }
  // Lists the node's problems, the worst first.
  [[nodiscard]] virtual std::vector<problem_summary> list_problems() const { return {}; }
  // Gives only the alarms and the problems of single actors, which takes no look at all queues.
  [[nodiscard]] virtual std::vector<problem_summary> list_actor_problems() const { return list_problems(); }
  // Returns the shovels and federation links that run on this node.
  [[nodiscard]] virtual std::vector<link_report> list_links() const { return {}; }
  // Gives an array for each figure that was noted since `from`, and `at` with the times, in milliseconds since 1970.
  [[nodiscard]] virtual boost::json::object health_since(std::int64_t /*from*/) const { return {}; }
  // All metrics, in the Prometheus text format.
  [[nodiscard]] virtual std::string metrics() const = 0;
  // Those of each queue.
  [[nodiscard]] virtual std::string metrics_of_queues(const metrics_choice&) const { return {}; }
};

}  // namespace posthorn::http

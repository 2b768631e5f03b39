// Durable actors and their kinds, as the management API shows them. Inspecting an actor does not wake it.
//
// Time      milliseconds since 1970, by the wall clock; 0 if unknown.
// Threads   plain values; the interface is called on the HTTP server's threads.
#pragma once

#include "access/output_rule.hpp"
#include "base/result.hpp"
#include "management/views/actor_call.hpp"
#include "management/views/service_view.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace capnp {
class StructSchema;
}

namespace posthorn {
struct actor_selection;
struct served_kind;
namespace control {
struct call_outcome;
struct control_call;
}  // namespace control
namespace live {
class token_gate;
struct poll;
struct poll_answer;
}  // namespace live
namespace workers {
class worker_hub;
}
struct user;
class vhost_permissions;
}  // namespace posthorn

namespace posthorn::http {

// A message or an event with the name of its struct.
struct typed_json {
  std::string type;
  std::string json;                          // empty if this program cannot decode it
  error_detail detail = error_detail::none;  // of an error reply
  // It is set if `json` hides an exception, and returns the JSON for a user: see broker/publishing/hidden_failures.hpp.
  std::function<std::string(const user&, const vhost_permissions&)> json_for_user{};

  [[nodiscard]] typed_json shown_to(const user& who, const vhost_permissions& may) const {
    return {type, json_for_user ? json_for_user(who, may) : json, detail};
  }
};

struct kind_summary {
  std::string name;
  std::uint64_t turns = 0, failures = 0;  // since the node's start
  std::uint64_t awake = 0, waiting = 0;
  std::uint64_t memory = 0;  // bytes that waiting messages take
  std::int64_t last_turn_at = 0;
  bool is_workflow = false;
};

// The messages that a program has defined for a kind. The built-in `posthorn.*` types are not among them.
struct kind_description {
  struct message {
    std::string name;
    std::shared_ptr<const capnp::StructSchema> schema;          // null if workers run the kind
    std::shared_ptr<const capnp::StructSchema> reply_schema{};  // null if unknown
    bool is_query = false;
    // JSON Schemas, which point into `served`; empty if unknown.
    std::string_view json_schema{}, json_reply_schema{};
  };

  std::string name;
  bool is_workflow = false;
  std::vector<message> messages{};
  std::vector<std::string> indexes{};
  std::vector<std::string> signals{};           // only a workflow has them
  std::shared_ptr<const served_kind> served{};  // null unless it is a kind of workers in JSON
  std::vector<std::string> updates{};
  std::string input{};  // the message that starts a run
  bool is_activity = false;
  output_rules outputs{};

  [[nodiscard]] bool is_update(std::string_view type) const {
    return std::find(updates.begin(), updates.end(), type) != updates.end();
  }
  // Returns null if the kind does not handle this type.
  [[nodiscard]] const message* find(std::string_view type) const {
    for (const auto& one : messages) {
      if (one.name == type) return &one;
    }
    return nullptr;
  }
};
using kind_description_ptr = std::shared_ptr<const kind_description>;

struct run_summary {
  std::string state, failure;
  std::int64_t started_at = 0, ended_at = 0;
  std::uint32_t step_count = 0, retries = 0;
};

struct durable_summary {
  std::string name;
  bool is_awake = false;
  std::uint64_t waiting = 0;
  std::uint64_t failures = 0;  // since it woke
  std::int64_t last_turn_at = 0;
  std::optional<std::uint64_t> state_size{};  // nullopt if the state was not read
  std::optional<run_summary> run{};           // is set in a list, for a workflow's run whose state was read
};

struct durable_range {
  enum class figure : std::uint8_t { none, waiting, failures, last_turn };

  std::string prefix, after;
  std::size_t count_max = 100;
  figure first = figure::none;   // up to `count_max` actors with the highest values are listed first
  bool is_led_only = false;      // leaves out the actors of the Raft groups that this node only follows
  std::string index{}, value{};  // these need `is_led_only`, and a prefix with a kind
};

struct actor_count {
  std::uint64_t count = 0;
  bool is_exact = true;  // false if there may be more
};

struct shard_load {
  std::uint64_t group = 0;
  std::uint64_t turns = 0;  // on this node, since its start
  actor_count actors{};
};

// The runs of one workflow that this node leads.
struct workflow_summary {
  static constexpr std::size_t stopped_max = 100;

  struct stopped_run {
    std::string name, reason;
    std::int64_t since = 0;
  };

  std::string name;
  std::map<std::string, actor_count> runs{};  // by state, which includes "stopped"
  std::vector<stopped_run> stopped{};         // the first by name
};

// The failed attempts of one step: see durable/turns/failed_attempts.hpp.
struct step_attempts {
  std::string execution;
  std::uint32_t step = 0, count = 0;
  std::int64_t at = 0;
  std::string reason;
};

struct durable_list {
  std::vector<durable_summary> actors;
  std::string next;  // the next page begins after this name; empty on the last page
};

struct durable_inside {
  static constexpr std::size_t events_max = 20, timers_max = 100;

  struct timer {
    std::string name;
    std::int64_t due_at = 0, period = 0;
    typed_json message;
  };
  struct event {
    std::uint64_t number = 0;
    typed_json what;
  };

  durable_summary summary;
  std::uint64_t schema_version = 0;
  std::string state;              // JSON; empty if this program cannot decode it
  std::uint64_t state_event = 0;  // the last event that this state contains
  std::uint64_t last_event = 0;
  bool has_journal = false;
  std::vector<event> events;  // the newest first
  std::vector<timer> reminders, timers;
};

class durable_view {
public:
  virtual ~durable_view() = default;

  [[nodiscard]] virtual std::vector<kind_summary> list_kinds() const = 0;
  [[nodiscard]] virtual std::vector<std::string> list_activities() const = 0;
  // Returns each message type that the kind handles, with its fields as durable/encoding/schema_fields.hpp
  // describes them, or with "null" if they are unknown.
  [[nodiscard]] virtual std::vector<typed_json> list_forms(std::string_view kind) const = 0;
  // Returns nullopt if this program has no such kind.
  [[nodiscard]] virtual kind_description_ptr describe_kind(std::string_view kind) const = 0;
  // Returns why a call of this actor waits, or an empty string if no reason is known. Any thread may call it.
  [[nodiscard]] virtual std::string wait_reason(std::string_view /*actor*/) const { return {}; }
  // Fails with `refused` if no actor can have this name.
  [[nodiscard]] virtual result<void> check_name(std::string_view actor) const = 0;
  // Returns true if a message to this name would reach an actor.
  [[nodiscard]] virtual bool knows(std::string_view actor) const = 0;
  [[nodiscard]] virtual result<durable_list> list_actors(const durable_range& which) const = 0;
  // Includes the events before number `events_before`. Fails with `unreachable` if there is no such actor.
  [[nodiscard]] virtual result<durable_inside> look_inside(const std::string& actor,
                                                           std::uint64_t events_before) const = 0;
  // Fails with `refused` if the actor could not decode this message.
  [[nodiscard]] virtual result<void> check_message(std::string_view actor,
                                                   const typed_json& message) const = 0;

  // Returns the Raft groups of this program's kinds that this node leads.
  [[nodiscard]] virtual std::vector<std::uint64_t> led_groups() const = 0;
  [[nodiscard]] virtual std::vector<step_attempts> list_attempts(std::string_view run) const = 0;
  // These two count actors in the store, so they are for background jobs. The first takes ids of groups.
  [[nodiscard]] virtual std::vector<shard_load> load_of(const std::vector<std::uint64_t>& groups) = 0;
  [[nodiscard]] virtual std::vector<workflow_summary> list_workflows() = 0;

  // These two block, and are for a standalone node. The second returns the names of those that existed.
  [[nodiscard]] virtual result<std::vector<std::string>> select_actors(const actor_selection& which) = 0;
  [[nodiscard]] virtual result<std::vector<std::string>> forget_actors(
      const std::vector<std::string>& names) = 0;

  // `done` is called once, on any thread, and must not block. It gets nullopt if the call ends without a reply.
  using call_result = std::variant<std::optional<typed_json>, refusal>;
  virtual void start_call(actor_call call, std::function<void(const call_result&)> done) = 0;

  // Creates a mailbox for one reply of the actor, and returns its name. Unless `give_up` cancels the wait, `take` is
  // called once, on any thread: with the reply, or with nullopt on timeout.
  virtual result<std::string> await_answer(const std::string& actor, std::chrono::milliseconds within,
                                           std::function<void(std::optional<typed_json>)> take) = 0;
  // Cancels the wait. Returns false if `take` was already called.
  virtual bool give_up(const std::string& mailbox) = 0;

  // Counts a response of the routes for applications.
  virtual void count_response(unsigned status) = 0;
  // Returns those counts in the Prometheus text format.
  [[nodiscard]] virtual std::string metrics() const = 0;

  [[nodiscard]] virtual std::vector<program_kind> list_program_kinds() const = 0;
  [[nodiscard]] virtual std::optional<actor_failure> failure_of(const std::string& actor) const = 0;
  // These two are for background jobs. The first returns one actor for each of a few reasons.
  // The second leaves out the workflows whose count has not ended yet.
  [[nodiscard]] virtual std::vector<actor_failure> list_failures(
      const std::set<std::string>& kinds) const = 0;
  [[nodiscard]] virtual std::map<std::string, open_runs_count> count_open_runs(
      const std::set<std::string>& workflows) = 0;

  // Returns null while the node starts.
  [[nodiscard]] virtual std::shared_ptr<const workers::worker_hub> hub() const = 0;
  // See durable/workers/dispatcher/service_commands.hpp.
  using service_outcome = std::function<void(const result<void>&)>;
  virtual void use_release(std::string service, std::string release, service_outcome done) = 0;
  virtual void delete_service(std::string service, service_outcome done) = 0;
  // See durable/controls/core/control_hub.hpp.
  virtual void run_control(const control::control_call& call,
                           std::function<void(control::call_outcome)> done) = 0;
  // Returns null while the node starts.
  [[nodiscard]] virtual live::token_gate* tokens() const = 0;
  // See durable/live/live_hub.hpp. `then` also gets the reply as JSON. It is not called after the HTTP server has stopped.
  [[nodiscard]] virtual std::shared_ptr<const void> start_poll(
      live::poll asked, std::function<void(const live::poll_answer&, const typed_json&)> then) = 0;
};

}  // namespace posthorn::http

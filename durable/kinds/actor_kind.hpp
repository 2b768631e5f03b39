// A kind of durable actors: what they do with which message, and the rules for their mailboxes and their supervisor.
//
// Its actors have names "kind/id". They need not be made: a message to a name makes the actor, and one that is idle
// leaves memory and comes back with its next message. The typed face of this is posthorn/durable.hpp.
//
// Ownership   shared and not changed any more, once it was added to a node.
// Threads     handlers run in the actor's own handlers, one at a time for each actor, on any of the node's threads.
#pragma once

#include "access/output_rule.hpp"
#include "access/shard_rule.hpp"
#include "access/token_issuer_list.hpp"
#include "actors/supervisor_rules.hpp"
#include "base/hook.hpp"
#include "base/result.hpp"
#include "mailbox/queue/mailbox_rules.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <limits>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

namespace capnp {
class MessageBuilder;
class StructSchema;
}  // namespace capnp

namespace posthorn {

class raw_turn;
class remote_calls;
class remote_turns;
class wait_checker;
struct remote_context;
struct running_call;
struct served_kind;
namespace workflows {
struct workflow_definition;
}

// How a kind keeps events beside its state. The typed face sets the functions.
struct event_journal {
  // Changes a state by an event, a flat message. Throws what it likes.
  using applier = std::function<void(capnp::MessageBuilder& state, std::span<const std::byte> event)>;

  // The key is the type id of the event. Empty: there is no journal.
  std::map<std::string, applier, std::less<>> appliers;
  // The state is written when so many events came since it was, at least; 0: never.
  std::uint32_t snapshot_every = 100;
  bool keep_events = false;  // also those that a written state has in it

  // Puts a stored state into an empty builder; no bytes: that of a new actor.
  std::function<void(capnp::MessageBuilder& to, std::span<const std::byte> stored)> load_state;
  // Whether two stored states say the same.
  std::function<bool(std::span<const std::byte> a, std::span<const std::byte> b)> same_state;

  [[nodiscard]] bool on() const noexcept { return !appliers.empty(); }
};

enum class body_format : std::uint8_t { capnp, json };

// Makes a state of the next version out of one of this. Both are flat messages; throws what it likes.
struct state_migration {
  std::uint64_t from = 0, to = 0;  // the ids of their schemas
  std::function<std::vector<std::byte>(std::span<const std::byte>)> run;
};

// `given`, with what `known` says for all that it leaves as a new child_spec has it.
[[nodiscard]] child_spec completed(child_spec given, const child_spec& known);

// The calls of an activity: see durable/activities/activity_calls.hpp.
struct activity_work {
  // Sends the result of a call, in a turn.
  using reply = std::function<void(raw_turn&)>;

  // Runs one call, and may block. Throws to fail it.
  std::function<reply(running_call& call, std::span<const std::byte> body, body_format format)> run{};
  unsigned threads = 0;
  std::chrono::milliseconds time_limit{0};         // a longer call is a problem
  std::chrono::milliseconds timeout{0};            // a longer call fails; 0: never
  bool reports_failures = false;                   // the caller hears when a call is dead-lettered
  std::chrono::milliseconds heartbeat_timeout{0};  // 0: none
  // Like `run`, for a worker. It builds the result.
  std::function<void(running_call&, std::span<const std::byte>, body_format, capnp::MessageBuilder&)>
      compute{};
  // Null unless workers run the function.
  std::unique_ptr<remote_calls> (*make_remote)(const remote_context&) = nullptr;
  // The retry policy of the calls that go to a `worker_queue`.
  std::uint32_t worker_retries = 0;
  backoff worker_back_off{};
};

// Where each new state of a kind's actors is sent.
struct change_feed {
  std::string name{};  // an exchange or a queue; empty if there is no feed
  body_format format = body_format::capnp;
  std::string type{};           // the `type` property of its messages
  bool has_tombstones = false;  // A forgotten actor sends an empty body.
};

struct actor_kind {
  // Throws to fail the turn.
  using handler = std::function<void(raw_turn&, std::span<const std::byte> body, body_format format)>;

  std::string name;  // the first part of its actors' names: not empty, without '/'
  // By the type id of the message, as "0x…" in 16 hexadecimal digits, and by the name of its struct.
  std::map<std::string, handler, std::less<>> handlers;
  // Earlier names and type ids of messages, with those of now.
  std::map<std::string, std::string, std::less<>> aliases;
  // The names of the structs, by both.
  std::map<std::string, std::string, std::less<>> type_names;
  // Flat messages as JSON, for people. Throw what they like.
  using printer = std::function<std::string(std::span<const std::byte>)>;
  std::map<std::string, printer, std::less<>> message_printers;  // by the type id
  printer print_state;                                           // null: it cannot be read
  // The reverse for a state in Cap'n Proto. Throws `unreadable_message`.
  std::function<std::vector<std::byte>(std::span<const std::byte>)> parse_state;
  // People write a message as JSON by its form.
  struct form {
    std::function<void(std::span<const std::byte>)> check;  // throws if a handler could not read this JSON
    // Null if it is unknown.
    std::shared_ptr<const capnp::StructSchema> schema{}, reply_schema{};
  };
  std::map<std::string, form, std::less<>> forms;  // by the name of the struct

  // The handlers may wait, so that each actor has a thread of its own while it is awake; one turn is a transaction.
  bool may_wait = false;
  // Null: it does not handle this type.
  [[nodiscard]] const handler* find_handler(std::string_view type) const;

  std::uint32_t schema_version = 0;                     // of the state; a state of a newer one is refused
  std::uint64_t state_type = 0;                         // the id of its schema; 0: any
  std::set<std::uint64_t> former_state_types;           // which it had before
  std::map<std::uint32_t, state_migration> migrations;  // by the version that they begin with
  event_journal journal;
  std::size_t stash_max = 1000;  // messages that one actor may set aside
  // A message may fail so often: with the back-off below, over 14 hours.
  mailbox_rules rules{.delivery_limit = 100, .counts_anew = true};
  // The messages behind one that failed wait until it went well or was given up.
  bool is_strictly_ordered = false;
  std::chrono::milliseconds idle_after{60'000};  // 0: they stay in memory
  child_spec supervision{
      .name = "",
      .restart = restart_kind::transient,
      .shutdown = shutdown_rule::within(std::chrono::seconds{3}),
      .handler_limit = std::chrono::seconds{1},
      // This back-off delays the message that failed, and not the actor.
      .back_off = {.minimum = std::chrono::milliseconds{5}, .maximum = std::chrono::minutes{10}},
      // However often its messages fail: those limits are theirs.
      .budget = restart_intensity{std::numeric_limits<std::uint32_t>::max(), std::chrono::seconds{1}}};

  shard_rule shards{};
  std::uint32_t release = 0;  // the release of its service
  activity_work
      activity{};  // `run` is null for all other kinds. A workflow has `threads` for its local steps.

  // The keys of `handlers` that only read.
  std::set<std::string, std::less<>> queries{};
  // Returns an actor's value in one index, or nullopt to leave the actor out. Gets the state as a flat message.
  // That of a sorted list returns the JSON of a `list_entry`, and its name begins with `list_mark`.
  using indexer = std::function<std::optional<std::string>(std::span<const std::byte>)>;
  std::map<std::string, indexer, std::less<>> indexes{};
  std::chrono::milliseconds forget_after{0};  // 0: never
  change_feed changes{};

  bool is_workflow = false;
  // The rules of the queue, named like the kind, from which external workers take its calls.
  std::optional<mailbox_rules> worker_queue{};
  std::string workflow_input{};         // the name of the struct that starts a run
  bool drops_handled_failures = false;  // a failed step of a workflow leaves no dead letter
  // These two are null unless workers run the handlers.
  std::shared_ptr<const served_kind> served{};
  std::unique_ptr<remote_turns> (*make_remote)(const remote_context&) = nullptr;
  body_format state_format = body_format::capnp;  // also that of map values
  // The keys of `handlers` that a run keeps for its code. It answers the second.
  std::set<std::string, std::less<>> signals{}, updates{};
  std::shared_ptr<const workflows::workflow_definition> workflow{};  // null unless `is_workflow`
  std::shared_ptr<const wait_checker> waits{};       // null if the node keeps no waits for its actors
  std::map<std::string, std::string> promised{};     // the type ids that its handle lists, with their names
  std::shared_ptr<const std::vector<hook>> hooks{};  // those of its service; null if there are none
  output_rules outputs{};
  token_issuer_list token_issuers{};
  std::chrono::milliseconds key_retention =
      std::chrono::days{7};  // of the replies to callers' idempotency keys

  // Returns `refused` if it lacks a handler for one of these.
  [[nodiscard]] result<void> check_handle() const;
  [[nodiscard]] bool is_activity() const noexcept { return activity.run || worker_queue; }
  // Returns true for a kind of the TypeScript or Python SDK, whose handlers cannot read Cap'n Proto.
  [[nodiscard]] bool reads_only_json() const noexcept;
  [[nodiscard]] bool is_query(std::string_view type) const;
  // The rules of its actors' mailboxes: those above, with the retries and the dead letters that follow from the rest.
  [[nodiscard]] mailbox_rules mailbox() const;
  // The queue where its dead letters are kept, if the program names no exchange for them: "order.dead".
  [[nodiscard]] std::string dead_letter_queue() const { return name + ".dead"; }
};

}  // namespace posthorn

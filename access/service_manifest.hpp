// Describes one release of a service whose handlers run in workers: docs/internals/worker-protocol.md.
//
// Threads   plain values. Times are in milliseconds.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "access/id_reuse.hpp"
#include "access/output_rule.hpp"
#include "access/shard_rule.hpp"
#include "access/token_issuer_list.hpp"
#include "base/result.hpp"

namespace posthorn {

class service_schemas;

// A sorted list is an index whose name has this character in front.
inline constexpr char list_mark = '%';
[[nodiscard]] constexpr bool is_list_name(std::string_view index) noexcept {
  return index.size() > 1 && index.front() == list_mark;
}

struct message_manifest {
  std::string schema{}, reply{};       // JSON Schemas as text; empty if unknown
  std::uint64_t id = 0, reply_id = 0;  // the structs of a kind in Cap'n Proto; 0 if unknown
  friend bool operator==(const message_manifest&, const message_manifest&) = default;
};

// It has an exchange and a pattern, or a Kafka topic.
struct subscription_manifest {
  std::string exchange{}, pattern{}, topic{}, message{};
  friend bool operator==(const subscription_manifest&, const subscription_manifest&) = default;
};

// The structs of a kind in Cap'n Proto, beside those of its messages.
struct capnp_types {
  std::uint64_t state = 0;
  std::set<std::uint64_t> state_aliases{}, events{};
  std::map<std::string, std::uint64_t, std::less<>> aliases{};
  friend bool operator==(const capnp_types&, const capnp_types&) = default;
};

struct kind_manifest {
  using message_map = std::map<std::string, message_manifest, std::less<>>;
  static constexpr std::string_view start_type = "start", progress_type = "progress", call_type = "call";

  std::string name{};
  bool is_workflow = false;
  std::uint32_t version = 0;
  message_map messages{}, queries{}, signals{};
  std::set<std::string, std::less<>> indexes{}, maps{};
  std::vector<subscription_manifest> subscriptions{};
  std::int64_t timeout = 30'000, attempts = 101, retry_min = 5, retry_max = 600'000;
  std::int64_t idle_after = 60'000, forget_after = 0, retention = 604'800'000;
  std::int64_t stash_max = 1000, max_length = 0;
  bool is_strictly_ordered = false;
  std::string shard_by{}, changes{};
  std::optional<std::string> dead_letter_exchange{};
  message_map updates{};
  id_reuse reuse = id_reuse::join;
  bool is_activity = false;
  bool is_capnp = false;  // its states and messages are Cap'n Proto, as those of a kind in the node's program
  std::int64_t heartbeat_timeout = 0, concurrency = 0, time_limit = 60'000;
  // Only a kind in Cap'n Proto has the rest.
  capnp_types types{};
  std::int64_t snapshot_every = 100, retry_jitter_percent = 20;
  std::int64_t message_ttl = -1;  // messages do not expire if it is negative
  std::optional<std::string> dead_letter_key{};
  bool keeps_events = false, drops_handled_failures = false, has_json_changes = false;
  bool handles_untyped = false, handles_errors = false, has_worker_queue = false;
  bool has_tombstones = false;  // This one is for JSON, too.
  output_rules outputs{};       // So are these.
  token_issuer_list token_issuers{};
  std::int64_t key_retention = 604'800'000;
  friend bool operator==(const kind_manifest&, const kind_manifest&) = default;

  // Returns "actor", "workflow" or "activity".
  [[nodiscard]] const char* type_name() const noexcept;
  // Returns a kind of the same name, type and format, in which all else has its default.
  [[nodiscard]] kind_manifest defaults() const;
};

// Two are equal if they describe the same structs.
struct shared_schemas {
  std::shared_ptr<const service_schemas> loaded{};  // null if the release has none
  bool operator==(const shared_schemas& other) const;
};

struct service_manifest {
  std::string service{}, release{};
  std::uint32_t shards = 12, replicas = 3;
  std::vector<kind_manifest> kinds{};
  shared_schemas schemas{};
  friend bool operator==(const service_manifest&, const service_manifest&) = default;

  // Returns null if the release lacks the kind.
  [[nodiscard]] const kind_manifest* find_kind(std::string_view name) const;
  [[nodiscard]] shard_rule shard_rule_of(const kind_manifest& kind) const;
};

// `access_registry::services` has one for each service.
struct stored_service {
  static constexpr std::size_t kinds_max = 256, releases_max = 300;

  struct release {
    std::shared_ptr<const service_manifest> manifest{};
    std::int64_t registered_at = 0;
  };
  std::string name{}, current{};
  std::vector<release> releases{};  // the oldest first
  // The release that was current until it had been without a worker for a minute; otherwise empty.
  std::string fell_back_from{};

  // Returns null if the release is not stored.
  [[nodiscard]] const service_manifest* find_release(std::string_view which) const;
  // Returns the current release if it has the kind, otherwise the newest that has it, or null.
  [[nodiscard]] const service_manifest* release_with(std::string_view kind) const;
  // Returns the kinds of all stored releases.
  [[nodiscard]] std::set<std::string> kinds() const;
};
using service_map = std::map<std::string, stored_service, std::less<>>;

// Checks the names, and how the parts fit together.
[[nodiscard]] result<void> check_manifest(const service_manifest& manifest);
// Checks all names and limits. These two are in service_json.cpp.
[[nodiscard]] result<service_manifest> parse_manifest(std::string_view text);
[[nodiscard]] std::string manifest_text(const service_manifest& manifest);

}  // namespace posthorn

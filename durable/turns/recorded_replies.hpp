// The replies that one actor has given to requests with an idempotency key, and the callers who still wait for
// one. They are entries of the actor, so they change with its turns, but their keys outlive `forget`.
//
// Threads   the actor's. Times are by the node's clock for durations, in milliseconds.
#pragma once

#include "durable/state/actor_entries.hpp"
#include "durable/state/recent_replies.hpp"
#include "mailbox/message/envelope.hpp"
#include "mailbox/message/reply_address.hpp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

struct recorded_reply {
  static constexpr std::size_t waiting_max = 16;
  static constexpr std::string_view conflict_reason =
      "the idempotency key was already used for another message";

  std::uint64_t request = 0;  // a hash of its type and body; 0 if unknown
  std::string type{};         // empty until the actor has replied
  std::string body{};
  bool is_json = true;
  std::vector<reply_address> waiting{};
  std::int64_t expires_at = 0;
  bool is_emptied = false;  // by `erase_contents`
  std::int64_t ttl = 0;     // of the request, until it has its reply; 0: as long as the kind says

  [[nodiscard]] static recorded_reply of(const recent_replies::reply& line);
  [[nodiscard]] static std::uint64_t hash_of(const envelope& request);
  [[nodiscard]] bool conflicts_with(const envelope& next) const;
  void set_reply(const envelope& reply);
  // Beyond `waiting_max`, the caller who came first is dropped.
  void add_waiting(reply_address caller);
};

class recorded_replies {
public:
  static constexpr std::string_view timer_name = "posthorn.keys";
  static constexpr std::string_view redacted_reason =
      "the actor was forgotten with all traces, so this request has no reply, and does not run again";
  static constexpr std::string_view forgotten_reason =
      "the actor was forgotten, so this request has no reply, and does not run again";
  // A request may wait this long for its deferred reply.
  static constexpr std::chrono::milliseconds pending_retention = std::chrono::days{30};

  // All outlive it. `find` also looks in `recent`, which may be null.
  recorded_replies(actor_entries& entries, const std::string& path, const recent_replies* recent = nullptr)
      : entries_{entries}, path_{path}, recent_{recent} {}

  [[nodiscard]] std::optional<recorded_reply> find(std::string_view key) const;
  // These commit the changed entries to `to`. A reply is kept for `retention`, and a request without one at least as long.
  void put(std::string_view key, recorded_reply record, atomic_writes& to, std::int64_t now,
           std::int64_t retention);
  // Returns false if the key has no entry. The last entry takes the timer with it.
  bool erase(std::string_view key, atomic_writes& to);
  // Erases a batch of expired records, and sets the timer for the next.
  void erase_expired(atomic_writes& to, std::int64_t now);
  // Replaces a batch of replies with an error, and advances `position`, which is empty before the first batch and after the
  // last. Returns the records as they were, without their bodies.
  std::vector<recorded_reply> redact(std::string& position, atomic_writes& to, std::int64_t now);
  // Erases the content of a batch of replies that expire up to `until`. Their keys stay, and so do requests that have no reply
  // yet. It handles each reply once, however often it is called. Returns true if more may be left.
  [[nodiscard]] bool erase_contents(std::int64_t until, atomic_writes& to);
  // Returns the latest expiry of the records that still have their content, or 0. It takes some dozen reads.
  [[nodiscard]] std::int64_t last_expiry() const;
  // Sets the timer again, after all timers of the actor were cancelled.
  void set_timer(atomic_writes& to, std::int64_t now) const;
  [[nodiscard]] bool empty() const { return !first_expiry(); }

private:
  void store(const std::string& stored_key, recorded_reply record);
  [[nodiscard]] std::optional<std::int64_t> first_expiry() const;

  actor_entries& entries_;
  const std::string& path_;
  const recent_replies* recent_;
  // These cache `first_expiry`, which would read the store for each request.
  mutable std::optional<std::int64_t> first_;
  mutable bool knows_first_ = false;
  bool may_first_be_early_ = false;  // A record was renewed, and may have been the first.
};

// Returns true if this node's store shows that the receiver has recorded the message's private key for another message. It
// needs no turn, but misses the messages that still wait for theirs. Any thread may call it.
[[nodiscard]] bool is_known_conflict(node_context& node, const envelope& message);

}  // namespace posthorn

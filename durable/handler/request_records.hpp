// Records which requests one actor has handled: the numbers of their senders, and the replies to their keys.
//
// A reply is always recorded with its turn, because its commit may be late, or it may get lost. If the caller will say
// that it has arrived, the record is a line of the actor's state. Otherwise it is an entry, which a timer erases.
// The numbers of a sender are such a line, too, and become such an entry when more recent senders evict them.
//
// Invariants
//   1. A record is in the same batch as the turn that it records.
//   2. A line takes precedence over an entry with the same key.
//   3. A forgotten actor is not removed while it has a record.
//
// Threads   the actor's.
#pragma once

#include "durable/handler/request.hpp"
#include "durable/state/known_senders.hpp"
#include "durable/turns/recorded_replies.hpp"
#include "durable/turns/turn.hpp"

namespace posthorn::handling {

struct actor_instance;

// Returns true if the node may not have known this receiver when it checked the rights of the sender.
[[nodiscard]] bool has_come_indirectly(const envelope& message);

// The result refers to the record.
[[nodiscard]] inline typed_message message_in(const recorded_reply& record) {
  return {record.type, std::as_bytes(std::span{record.body}),
          record.is_json ? body_format::json : body_format::capnp};
}

class request_records {
public:
  // It takes its lines out of the actor's state.
  explicit request_records(actor_instance& actor);

  [[nodiscard]] bool has_handled(const sender_number& message) const;
  // Returns nullopt if the record of the request has the given key: see `requests::private_key_prefix`.
  [[nodiscard]] std::optional<std::string> other_key_of(const requests::options& given) const;
  [[nodiscard]] recorded_replies& replies() noexcept { return replies_; }
  [[nodiscard]] const recorded_replies& replies() const noexcept { return replies_; }
  [[nodiscard]] const recent_replies& recent() const noexcept { return recent_; }
  // Call this before a key is looked up.
  void erase_expired(const requests::options& given, std::int64_t now) {
    if (given.key_ttl == 0) recent_.erase_expired(now);
  }

  void record_number(const request& asked, const sender_number& message);
  // Records the reply of a turn, or the caller who waits for it. It replaces `former`. `may_wait_in_line`: a
  // record without a session may be a line.
  void record_turn(const request& asked, const std::optional<recorded_reply>& former, bool may_wait_in_line);
  // The record becomes an entry.
  void record_reply(const request& asked, std::string_view key, recorded_reply record);
  void record_deferred(const request& asked, std::string_view key, recorded_reply record);

  // Erases the records whose replies the request acknowledges.
  void erase_received(const request& asked);
  // The same for a poll, which has no turn. The records stay until `erase_noted`.
  void note_received(const requests::options& given, const envelope& poll);
  // Returns true if it has erased a record.
  bool erase_noted(outgoing& to);

  // Nothing would erase the lines once the actor has no more turns, so they become entries.
  void on_forgetting(outgoing& to, std::int64_t now) { move_to_entries(recent_.take_all(), to, now); }
  // Sets the timer that removes a forgotten actor, at the earliest after `retention`.
  void plan_removal(outgoing& to, std::int64_t now, std::int64_t retention = 0);

  // A busy actor saves its state many times for one batch, so the lines are added only when that is complete.
  void on_state_saved() noexcept { are_lines_unsaved_ = !senders_.empty() || !recent_.empty(); }
  void complete_batch(atomic_writes& to);

private:
  [[nodiscard]] bool record_as_line(const request& asked, const recorded_reply& record,
                                    bool may_wait_in_line);
  void put_entry(const request& asked, std::string_view key, recorded_reply record, std::int64_t ttl);
  void move_to_entries(const std::vector<recent_replies::reply>& lines, outgoing& to, std::int64_t now);
  bool erase_digests(std::string_view digests, outgoing& to);

  actor_instance& actor_;
  known_senders senders_;
  recent_replies recent_;
  recorded_replies replies_;
  std::string received_;  // the digests that wait for `erase_noted`
  bool are_lines_unsaved_ = false;
};

}  // namespace posthorn::handling

// The stored part of an MQTT session, and the requests that change it.
//
//   ended --connect--> connected --disconnect, lose--> offline --advance, at `ends_at`--> ended
//                          ^-----------connect------------'
//
// A connection has one request outstanding, and repeats it until it has the response. Requests are numbered, so a repeated
// one changes nothing. A connection with a higher epoch fences all earlier ones.
//
// A session belongs to the user who has connected to it. Another user never resumes it.
//
// Threads   plain values.
#pragma once

#include "base/downtime.hpp"
#include "gateway/mqtt/packet.hpp"
#include "mailbox/message/envelope.hpp"

#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::mqtt {

inline constexpr std::uint32_t never_expires = UINT32_MAX;

struct subscription {
  std::string filter{};  // with its `$share/group/` prefix
  subscription_options options{};
  std::uint32_t id = 0;
  std::uint64_t member = 0;  // Identifies its binding to a shared queue; 0 unless it is shared.

  [[nodiscard]] bool is_shared() const noexcept { return member != 0; }
  friend bool operator==(const subscription&, const subscription&) = default;
};

// A message on its way to one client.
struct outbound_message {
  envelope_ptr envelope{};  // Null after PUBREC.
  std::uint64_t uid = 0;
  std::uint64_t serial = 0;  // Counts the messages that the session has stored; 0 for any other.
  std::uint8_t qos = 0;
  bool retain = false;
  std::vector<std::uint32_t> subscription_ids{};

  // Stored messages use the upper half of the packet identifiers.
  [[nodiscard]] std::uint16_t stored_id() const noexcept {
    return static_cast<std::uint16_t>(serial | 0x8000U);
  }
};

struct operation {
  // The values are stored.
  enum class verb : std::uint8_t {
    // From a connection to its session.
    connect = 0,      // number: the run of its node; text: its user's account, or empty from 0.5.0
    clean_start = 1,  // like `connect`
    set_will = 2,     // message, or none; number: the delay in seconds
    set_expiry = 3,   // number: seconds
    disconnect = 4,
    subscribe = 5,
    unsubscribe = 6,
    publish = 7,  // message; number: the client's packet identifier
    release = 8,  // number: the same
    take =
        9,  // message; number: 1 if it is from the session's queue. Also to and from a shared subscription.
    erased = 10,    // number: the uid of a message that its queue cannot deliver again
    received = 11,  // number: our packet identifier
    complete = 12,  // number: the same
    // Between sessions and the actor of a run.
    join = 13,   // text: the session's actor
    leave = 14,  // text: the same
    lose = 15,   // number: the run
    // To the retained messages.
    retain = 16,       // message; number: the epoch of its publisher; text: the digest of that one's will
    retain_will = 17,  // the same, but it is published too, and has the digest only if it is late
    respond = 18,      // text: the session's response, which has to follow the will
    find = 19,         // subscription; text: the cursor
    clear = 20,        // text: the deleted virtual host. Also to a shared subscription.
  };
  verb what = verb::connect;
  std::uint64_t number = 0;
  mqtt::subscription subscription{};
  outbound_message message{};
  std::string text{};
};

// 0.5.0 does not name the user. An unknown user counts as the same, so that an upgrade locks out no client.
[[nodiscard]] inline bool are_different_users(std::string_view one, std::string_view other) noexcept {
  return !one.empty() && !other.empty() && one != other;
}

struct state_request {
  std::string vhost{}, client{};
  std::uint64_t epoch = 0;  // 0 if the sender is another actor
  std::uint64_t number = 0;
  std::uint64_t known_serial = 0;  // The connection has the stored messages up to this one.
  std::vector<operation> operations{};
  std::uint64_t vhost_identity = 0;
};

struct session_effects {
  bool is_refused = false;
  bool is_foreign = false;  // It is refused because the session belongs to another user.
  std::vector<envelope_ptr> published{};
  envelope_ptr will{};
  std::uint64_t will_epoch = 0;
  bool is_will_late = false;  // Its connection ended with its node, some time ago.
};

// Times are milliseconds of shared time (actors/node_clock.hpp). The `stops` postpone the end, but not the will.
struct session_state {
  // Acknowledgements whose erasure was never confirmed leave their uids behind, so the oldest are dropped.
  static constexpr std::size_t unerased_max = 4096;

  std::string vhost{}, client{};
  std::uint64_t epoch = 0, last_request = 0;
  std::uint64_t run = 0;  // The start of a node that has the connection; 0 unless it is connected.
  std::string address{};  // where that node receives responses
  bool was_present = false;
  std::uint32_t expiry = 0;  // seconds
  std::int64_t ends_at = 0;  // without any stop; 0 unless it is offline
  envelope_ptr will{};
  std::uint32_t will_delay = 0;  // seconds
  std::int64_t will_at = 0;      // 0 unless the will is pending
  std::vector<subscription> subscriptions{};
  std::set<std::uint16_t> inbound{};  // QoS 2 publishes that the client has not released
  std::vector<outbound_message> outbound{};
  std::uint64_t last_serial = 0, known_serial = 0;
  std::vector<std::uint64_t>
      unerased{};  // It has taken these messages, and its queue may deliver them again.
  std::vector<subscription> left_shares{};  // Their bindings may still exist.
  bool was_lost = false;                    // Its last connection ended with its node.
  std::string account{};  // The owner (access/account_name.hpp); empty if 0.5.0 has stored the session.

  [[nodiscard]] bool is_ended() const noexcept { return run == 0 && ends_at == 0; }
  // Returns true if the request connects a user other than the owner. `on` would start a new session for it.
  [[nodiscard]] bool is_other_user(const state_request& request) const noexcept;
  // A request from another actor publishes nothing, even if a will is due.
  session_effects on(const state_request& request, std::int64_t now, const downtime& stops = {});
  // Publishes the will and ends the session if their time has come.
  void advance(std::int64_t now, session_effects& effects, const downtime& stops = {});
  // Returns when `advance` has something to do; 0 if never.
  [[nodiscard]] std::int64_t next_due(const downtime& stops = {}) const noexcept;
  // Returns what the sender of the request does not know yet.
  [[nodiscard]] session_state news_for(const state_request& request) const;
};

struct state_response {
  bool is_refused = false;  // A newer connection has the session, or another member has taken the message.
  session_state session{};
  std::vector<outbound_message> messages{};  // retained ones; `uid` is the epoch of the publisher
  std::string cursor{};                      // empty after the last page
  std::vector<std::uint32_t> rejected{};     // the indexes of operations that exceeded a limit
  std::uint64_t next_serial = 0;             // of the next retained message; 0 from an older version
  bool is_foreign = false;                   // as in `session_effects`
};

}  // namespace posthorn::mqtt

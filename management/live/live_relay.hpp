// Fetches the views `tree`, `failures` and `actor` from other nodes, for all browsers of this one.
//
// The relay is a `/live` client of each such node (management/live/live_source.hpp). One request at a time
// carries its subscriptions and acknowledgements, and the response carries what has changed. After any error
// the relay begins a new session. It sends nothing while no browser subscribes.
//
// Owns      a mirror of each relayed view.
// Threads   its owner's. Responses arrive on another thread, and wait for the next call of `begin`.
// Limits    `live_client::wants_max` views of one node at a time; further ones wait until one expires.
#pragma once

#include "management/api/core/call.hpp"
#include "management/live/live_mirror.hpp"
#include "management/live/live_subscription.hpp"

#include <boost/json/array.hpp>

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

namespace posthorn::http {

class live_relay {
public:
  static constexpr const char* route = "/api/actors/changes";
  // In milliseconds: the time between two requests, the same after an error, and how long a view is fetched
  // after a browser last needed it.
  static constexpr std::int64_t poll_interval = 180, retry_interval = 500, view_kept = 1500;

  explicit live_relay(const node_parts& node);

  // Applies the responses that have arrived, and sends the requests that are due at `now` (milliseconds).
  void begin(std::int64_t now);
  // Returns the view of the node `want.node`: null until that node has responded, an error while it is down.
  [[nodiscard]] live_outcome snapshot_of(const live_subscription& want);

private:
  struct view {
    live_subscription want;
    live_mirror mirror;
    std::int64_t wanted_at = 0;
    bool is_subscribed = false;
  };
  struct reply {
    std::mutex mutex;
    std::optional<result<response>> told;
  };
  struct peer {
    std::map<std::string, view> views;  // by `live_subscription::key`
    std::optional<node_number> number;  // nullopt if it must be looked up
    std::string session;                // empty before the first request of a session
    std::shared_ptr<reply> awaited;     // null if no request is pending
    std::int64_t asked_at = 0, pause = 0;
  };

  [[nodiscard]] bool has_passed(std::int64_t since, std::int64_t time) const noexcept {
    return now_ - since >= time || now_ < since;
  }
  void take_reply(const std::string& name, peer& from);
  // Returns the `/live` requests that bring the peer's session up to date, and removes expired views.
  [[nodiscard]] boost::json::array requests_for(peer& to);
  void ask(const std::string& name, peer& to);
  static void fail(peer& of, unsigned status, const std::string& reason);

  const node_parts& node_;
  const std::string session_prefix_;   // random, so that no other relay has the same sessions
  std::map<std::string, peer> peers_;  // by name
  std::int64_t now_ = 0;
  std::uint32_t last_id_ = 0;
  std::uint64_t last_session_ = 0, last_version_ = 0;
};

}  // namespace posthorn::http

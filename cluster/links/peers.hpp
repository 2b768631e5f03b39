// The sessions of a node. It drives each handshake until the connection carries a lane, and detects silent
// connections and nodes.
//
// Threads   the cluster's.
#pragma once

#include "cluster/links/connection.hpp"
#include "cluster/links/warning_limiter.hpp"

#include <map>

namespace posthorn::cluster::linking {

// Within one session, this state only moves forward.
enum class service : std::uint8_t { not_yet, given, withdrawn };

// The exceptions in the connections of one lane since it last made progress in that direction.
struct lane_failures {
  unsigned reading = 0, writing = 0;
  std::uint64_t acknowledged = 0;  // the lane's count at the last failure
};

struct peer {
  // These last as long as the other node's process.
  hello who;
  session shared;
  traffic counted;
  std::uint64_t reconnects = 0;
  std::array<std::uint64_t, 256> frames_sent{};  // by topic
  bool has_failed = false;                       // its last session ended with an error, which was logged

  // These are reset with each session.
  struct session_state {
    std::array<connection_ptr, lane_count> connections{};
    std::array<std::chrono::microseconds, lane_count> silence{};
    std::array<bool, lane_count> was_full{};
    std::array<lane_failures, lane_count> failures{};
    // A connection that failed had received these frames. They are handled before those of the next
    // connection.
    std::array<std::vector<addressed_frame>, lane_count> unhandled{};
    service ours = service::not_yet, theirs = service::not_yet;
    std::optional<node_number> number{};  // is set from when this node serves it
    bool is_up = false, is_dropped = false;
    unsigned farewell = 0;
    // Another process has connected with the same store id, at `rival_since`.
    std::uint64_t rival = 0;
    std::chrono::microseconds rival_since{0};
    bool is_rival_a_copy = false;
  };
  session_state now;

  [[nodiscard]] bool has_connection() const noexcept {
    return now.connections[small_lane] != nullptr || now.connections[bulk_lane] != nullptr;
  }
  void send(std::size_t lane_index, addressed_frame what);
};

class peers final : public connection_owner {
public:
  // The session ends when this many connections of a lane have failed in a row without progress.
  static constexpr unsigned failures_max = 5;

  struct hooks {
    std::function<void(peer&)> on_begun;
    std::function<void(store_id, const peer::session_state& last)> on_ended;
    std::function<void(peer&, addressed_frame&)> on_frame;
    std::function<void(peer&, std::size_t lane_index)> on_room;
    std::function<void(peer&)> on_connections_changed;
    std::function<void(const node_identity&)> on_mismatch{};             // the node was rejected at its hello
    std::function<void(const std::string& consequence)> on_exception{};  // is called in the catch block
  };

  peers(const hello& self, std::chrono::milliseconds down_after, const logger& log, hooks told)
      : self_{self}, down_after_{down_after}, log_{log}, complaints_{log}, told_{std::move(told)} {}

  // A peer is never removed: the numbers of its sessions must not begin again while its process lives.
  [[nodiscard]] std::map<store_id, peer>& all() noexcept { return peers_; }
  [[nodiscard]] const std::map<store_id, peer>& all() const noexcept { return peers_; }
  // Returns null if there is no session.
  [[nodiscard]] peer* find(store_id store);
  [[nodiscard]] bool lacks_connection(store_id store, std::size_t lane_index);
  // A connection that is silent for longer is reconnected.
  [[nodiscard]] std::chrono::microseconds silence_max() const noexcept { return down_after_ / 5; }

  // Sends heartbeats, too.
  void pass_time(std::chrono::microseconds passed);
  void end(peer& with, severity level, const std::string& reason);
  // The other node has violated the protocol, and may do so again in each new session.
  void end_for_fault(peer& with, const std::string& reason);
  void begin_no_more() noexcept { is_closing_ = true; }

private:
  void on_secure(connection& from) override;
  void on_greeting(connection& from, const handshake_message& message) override;
  void on_frames(connection& from, std::vector<addressed_frame>& arrived) override;
  void on_cut(connection& from, const error& why) override;
  void on_exception(connection& from, direction during, std::vector<addressed_frame>& unhandled) override;

  void end_after_exception(peer& with);
  void on_hello(connection& from);
  bool turns_rival_away(peer& known, connection& from);
  void follow(peer& with, connection& from, const choice& chosen);

  const hello& self_;
  const std::chrono::microseconds down_after_;
  logger log_;
  warning_limiter complaints_;
  hooks told_;
  std::map<store_id, peer> peers_;
  bool is_closing_ = false;
};

}  // namespace posthorn::cluster::linking

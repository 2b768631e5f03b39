// Tells a node with watches which of their actors have changed, wherever those are led.
//
// The node has a *session* with the leader of each journal that has such an actor. One call adds and removes names, and
// another waits for the names that have changed. Nothing of it is stored. After any failure the node starts a new session,
// and counts all its actors as changed.
//
// Threads   all functions but `on_changed` run in jobs of the executor.
#pragma once

#include "base/string_map.hpp"
#include "broker/interfaces/leader_calls.hpp"
#include "broker/transactions/serial_executor.hpp"
#include "durable/kinds/change_filter.hpp"

#include <map>
#include <set>

namespace posthorn::live {

using executor = two_phase_commit::serial_executor;
using name_set = std::set<std::string, std::less<>>;

// The leader's side.
class notice_source final : public change_filter {
public:
  notice_source(node_context& node, std::shared_ptr<executor> jobs) : node_{node}, jobs_{std::move(jobs)} {}

  void on_call(journal_key to, const call_payload& request, const leader_calls::responder& respond);
  void on_lead_ended(group_id group);

private:
  struct session {
    group_id group{};
    name_set actors{}, changed{};
    leader_calls::responder waiting{};
    std::int64_t called_at = 0;
  };
  using session_map = std::map<std::uint64_t, session>;

  void report(const std::string& actor) override;
  void forget_actor(std::uint64_t id, const std::string& actor);
  session_map::iterator end(session_map::iterator which);
  static void send_changed(session& to);
  void sweep();

  node_context& node_;
  const std::shared_ptr<executor> jobs_;
  session_map sessions_;
  string_map<std::vector<std::uint64_t>> sessions_of_;  // by the names of the actors
  bool is_sweep_due_ = false;
};

// The side of the node with the watches.
class notice_sink {
public:
  struct listener {
    // From now on, each change of the actor is reported. It may have changed before.
    std::function<void(const std::string& actor)> on_following;
    std::function<void(const std::string& actor)> on_changed;
    // Changes may be missed until the next `on_following`.
    std::function<void(const std::string& actor)> on_lost;
  };

  notice_sink(node_context& node, std::shared_ptr<executor> jobs, listener told)
      : node_{node}, jobs_{std::move(jobs)}, told_{std::move(told)} {}

  // Returns the journal that has the actor now.
  [[nodiscard]] journal_key journal_of(std::string_view actor) const;
  void follow(journal_key at, const std::string& actor);
  void unfollow(journal_key at, const std::string& actor);

private:
  struct session {
    std::uint64_t id = 0;
    name_set actors{}, to_add{}, to_remove{};
    bool is_new = true, is_updating = false;
    std::int64_t pause = 0;  // before the next session, if this one fails
  };

  // Returns null if the session has ended.
  [[nodiscard]] session* find(journal_key at, std::uint64_t id);
  void update(journal_key at);
  void wait(journal_key at, std::uint64_t id);
  void restart(journal_key at);

  node_context& node_;
  const std::shared_ptr<executor> jobs_;
  const listener told_;
  std::map<journal_key, session> sessions_;
};

}  // namespace posthorn::live

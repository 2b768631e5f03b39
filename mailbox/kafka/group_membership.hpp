// The members of one consumer group, and Kafka's classic rebalance protocol. Times are in milliseconds.
//
//   empty --join--> preparing --all have joined, or the deadline--> completing --the leader's sync--> stable
//   completing, stable --a member joins, leaves, expires or changes its subscription--> preparing
//   preparing --no member is left--> empty
//
// 1. Every join and sync gets exactly one reply. A join waits only in `preparing`, a sync only in `completing`.
// 2. All members support at least one common protocol.
// 3. No two members have the same instance id.
// 4. A generation has at most one assignment, and no member is added during it.
#pragma once

#include "mailbox/kafka/group_requests.hpp"

#include <map>
#include <set>
#include <utility>

namespace posthorn::kafka {

// The caller numbers its requests from 1.
using group_ticket = std::uint64_t;

struct group_reply {
  group_ticket ticket = 0;
  group_answer answer{};
};

struct group_effects {
  std::vector<group_reply> replies{};
  std::int64_t rebalance_count = 0;
  std::vector<step_request> inquiries{};      // Each goes to the coordinator of its transaction.
  std::vector<std::string> dropped_groups{};  // They were abandoned, and have made room.
};

// The circumstances of one request or timer.
struct group_step {
  std::int64_t now;
  group_effects& out;
  group_ticket ticket = 0;
  std::uint64_t random = 0;
  std::size_t growth_max = SIZE_MAX;  // In bytes.
};

struct group_member {
  // stored
  std::optional<std::string> instance{};
  std::string client_id{}, client_host{};
  std::int32_t session_timeout = 0, rebalance_timeout = 0;
  std::vector<group_protocol> protocols{};
  std::string assignment{};

  // in memory only
  std::int64_t heard_at = 0;
  group_ticket waiting = 0;  // Its open join or sync; 0 if it has none.
  bool is_new = false;       // It is in no generation yet, so it is not stored.
  bool owes_sync = false;
};

struct group_roster {
  group_state state = group_state::empty;
  std::int32_t generation = 0;
  std::string protocol_type{}, protocol{}, leader{};
  std::map<std::string, group_member> members{};
};

class group_membership {
public:
  group_membership() = default;
  // All sessions start again at `now`, and so does an unfinished rebalance.
  group_membership(group_roster stored, std::int64_t now);

  void on(group_join request, const group_step& step);
  void on(group_sync request, const group_step& step);
  void on(const group_heartbeat& request, const group_step& step);
  void on(const group_leave& request, const group_step& step);
  void on_time(const group_step& step);
  // A member's commit also counts as its heartbeat.
  [[nodiscard]] error_code admit_commit(const member_identity& who, std::int32_t generation,
                                        std::int64_t now);
  // This checks only what the producer has given, and also passes during a rebalance.
  [[nodiscard]] error_code admit_transactional_commit(const member_identity& who, std::int32_t generation);

  // Returns when `on_time` is due, or nullopt if nothing waits.
  [[nodiscard]] std::optional<std::int64_t> next_deadline() const;
  // Returns true once after each change that must be durable before any further reply is sent.
  [[nodiscard]] bool take_change() noexcept { return std::exchange(has_changed_, false); }

  [[nodiscard]] const group_roster& roster() const noexcept { return roster_; }
  [[nodiscard]] bool is_empty() const noexcept { return roster_.members.empty(); }
  [[nodiscard]] bool awaits_member() const noexcept { return !offered_ids_.empty(); }
  // Estimates the memory that the members take.
  [[nodiscard]] std::size_t size() const noexcept;
  [[nodiscard]] group_description describe(bool with_members) const;
  // Returns views that are valid until the next change, or nullopt if some subscription cannot be read.
  [[nodiscard]] std::optional<std::set<std::string_view>> subscriptions() const;

private:
  using member_place = std::map<std::string, group_member>::iterator;

  [[nodiscard]] member_place find_member(const member_identity& who);
  [[nodiscard]] error_code check_member(member_place found, const member_identity& who) const;
  [[nodiscard]] error_code hear_from(const member_identity& who, std::int32_t generation, std::int64_t now);
  [[nodiscard]] error_code check_join(const group_join& request, member_place found,
                                      const group_step& step) const;
  [[nodiscard]] bool is_common(std::string_view protocol, const group_member* except = nullptr) const;
  [[nodiscard]] bool can_grow(std::size_t from, std::size_t to, const group_step& step) const noexcept;
  [[nodiscard]] std::string elected_protocol() const;
  [[nodiscard]] std::int64_t longest_rebalance_timeout() const noexcept;
  [[nodiscard]] std::int64_t deadline_of(const group_member& member) const noexcept;
  [[nodiscard]] group_answer join_answer(const std::string& member, const std::string& leader) const;

  void add(group_join& request, const group_step& step);
  void rejoin(member_place found, group_join& request, const group_step& step);
  void replace(member_place found, group_join& request, const group_step& step);
  void await_join(group_member& member, const group_step& step);
  void assign(std::vector<member_assignment>& assignments, const group_step& step);
  void remove(member_place found, const group_step& step);
  void begin_rebalance(const group_step& step);
  void end_joining_if_due(const group_step& step);

  group_roster roster_;
  std::map<std::string, std::int64_t>
      offered_ids_;                            // Each with the time until which a member may join with it.
  std::int64_t phase_deadline_ = 0;            // For the joins in `preparing`, and for the syncs afterwards.
  std::optional<std::int64_t> gathers_until_;  // The first rebalance of an empty group ends no earlier.
  bool has_changed_ = false;
};

}  // namespace posthorn::kafka

// The messages that the journal groups of two nodes exchange.
#pragma once

#include "cluster/consensus/peer_message.hpp"
#include "cluster/groups/replica_store.hpp"

namespace posthorn::cluster {

struct node_condition {
  bool is_store_behind = false, is_store_full = false, is_log_short = false;
  bool is_unfit = false;  // it is stopping, it lacks CPU time, or its disk does not respond
  bool is_leaving = false;

  [[nodiscard]] bool is_full() const noexcept { return is_store_full || is_log_short; }
  friend bool operator==(const node_condition&, const node_condition&) = default;
};

// A leader publishes this about its group, so that all nodes compute the same balancing plan.
struct group_mobility {
  std::uint32_t weight = 0;  // grows with its queues and its traffic
  bool lead_may_move = false, replicas_may_move = false;
  bool is_changing = false;  // a replica is being added or removed
  bool is_handing_over = false;
};

// Commands that an operator has issued on the sending node. Each is sent once.
struct spread_orders {
  bool asks_to_spread = false;
  std::vector<group_id> placed{};  // groups whose leadership was manually assigned to the receiver
};

// A leader announces this to all members, including those without a replica.
struct leader_claim {
  group_id group{};
  std::uint64_t term = 0, commit = 0;
  replica_set replicas{};
  bool is_settled = false;  // this replica set is committed
  group_mobility mobility{};
  std::vector<store_id> behind{};  // these replicas are not in sync: see `follower_sync`
};

struct groups_frame {
  std::uint64_t sent_at = 0;  // by the sender's `links::now`
  node_condition condition{};
  std::vector<group_note> notes{};
  std::optional<std::vector<leader_claim>> claims{};  // the sender leads these groups, and no others
  bool misses_receiver = false;                       // the sender receives nothing from the receiver
  spread_orders orders{};
  std::vector<group_id> damaged{};      // the sender's replicas of these groups are damaged
  std::vector<replica_check> checks{};  // each is sent once
  // The `sent_at` of the receiver's last frame, plus the time since that frame arrived.
  std::uint64_t echo = 0;
  std::chrono::milliseconds write_time{0};  // of the sender's log
};

// A replica without content asks its leader for the next piece of a copy.
struct copy_request {
  std::uint64_t term = 0;
  std::uint64_t index_min = 0;  // a committed index that the copy must at least cover
  // The copy contains the changes up to `carried` and the entries up to `received`. Both are 0 at the start.
  std::uint64_t carried = 0, received = 0;
  std::string name{};
  // The leader sends numbered pieces until it is `window` ahead of those that the replica has `taken`. If
  // `taken` is not 0, this only acknowledges pieces of the request with the same serial.
  std::uint32_t window = 0;
  std::uint64_t taken = 0;
  std::string kept{};  // from `replica_store::begin_copy`
};

struct copy_piece {
  enum class outcome : std::uint8_t { given = 0, ask_later = 1, begin_anew = 2 };
  outcome how = outcome::given;
  std::string data{};
  std::uint64_t rest = 0;  // bytes of the slice that follow
  // These are sent with the last piece of a slice. The entries follow `received`, or `base` in the first
  // slice.
  group_snapshot base{};
  std::string next{};
  std::vector<group_entry_ptr> entries{};
  std::uint64_t number = 0;  // counts from 1 within a request
};

struct patch_response {
  std::string data{};
};

struct copy_frame {
  group_id group{};
  std::uint64_t serial = 0;  // a piece repeats the serial of its request
  std::variant<copy_request, copy_piece, patch_request, patch_response> what{};
};

[[nodiscard]] frame to_frame(const groups_frame& sent);
[[nodiscard]] frame to_frame(const copy_frame& sent);
[[nodiscard]] result<groups_frame> read_groups_frame(const frame& from, store_id sender);
[[nodiscard]] result<copy_frame> read_copy_frame(const frame& from);

}  // namespace posthorn::cluster

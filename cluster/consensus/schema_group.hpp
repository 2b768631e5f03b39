// The metadata group: the Raft group of all nodes. It tracks the membership and puts the changes of the
// cluster metadata (the *schema*) in one order. It does not interpret the changes.
//
// Threads   the cluster's (cluster/links/links.hpp), unless a function says otherwise.
#pragma once

#include "cluster/links/links.hpp"
#include "cluster/settings.hpp"

#include <cstdint>
#include <filesystem>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::cluster {

struct member {
  node_number number{};
  store_id store{};
  std::string name, address;
  std::uint64_t incarnation = 0;
  bool votes = false;
  bool keeps_queues = true;
  std::uint16_t protocol = 1;  // it supports entries and frames up to this version
  // It replicates every log, never votes, keeps no queues, and no node waits for it.
  bool is_standby = false;
  // Set only in `on_started`: all other members are removed, and it has their replicas.
  bool is_promoted = false;
  bool is_torn = false;  // The replicas of that promoted node may not be consistent with each other.
};

// The cluster as this node knows it. Right after a restart, this is the last state that the node knew.
struct roster {
  cluster_id cluster{};
  node_number self{};
  std::vector<member> members;  // by number
  std::optional<node_number> leader;
  std::uint64_t term = 0;
  std::vector<store_id> removed{};  // the stores of former members

  // Returns null if there is no such member.
  [[nodiscard]] const member* find(node_number number) const noexcept {
    for (const auto& one : members) {
      if (one.number == number) return &one;
    }
    return nullptr;
  }
  [[nodiscard]] bool is_standby(node_number number) const noexcept {
    const auto* const one = find(number);
    return one != nullptr && one->is_standby;
  }
};

// The replicated state machine of the group. Every node makes the same calls in the same order; after a
// restart they begin again, with `restore` or from the empty state. Each call has its own index, one higher
// than the previous one.
class state_machine {
public:
  state_machine() = default;
  virtual ~state_machine() = default;
  state_machine(const state_machine&) = delete;
  state_machine& operator=(const state_machine&) = delete;

  // `ticket` is the one that `propose` returned in this process, or 0 for any other change.
  virtual void apply(std::uint64_t index, std::string_view change, node_number from,
                     std::uint64_t ticket) = 0;
  // A member has started or restarted. No change from its earlier incarnations is applied after this call.
  virtual void on_started(std::uint64_t index, const member& who) = 0;
  // A member has left or was removed. If a new store has joined under its name, that member is `successor`.
  virtual void on_removed(std::uint64_t index, node_number who, std::optional<node_number> successor) = 0;
  // The id of the master key that a new member must have; nullopt if the cluster is not encrypted.
  [[nodiscard]] virtual std::optional<std::uint32_t> master_key() const { return std::nullopt; }
  [[nodiscard]] virtual std::string snapshot() const = 0;
  virtual result<void> restore(std::uint64_t index, std::string_view snapshot) = 0;

  // The next two calls are local to one node, not replicated. `on_current` is called once, when the state
  // includes everything that was committed before this start.
  virtual void on_current() = 0;
  // The outcome of the change is unknown, because no majority responded in time. It may still be applied,
  // with ticket 0.
  virtual void on_unanswered(std::uint64_t ticket, const error& why) = 0;
};

// The folder `cluster` of a data directory: the store's id, its incarnation, its promise, and the log of its
// groups.
class cluster_directory;

// Opens or creates the folder, and durably increments the start count. The caller must hold the lock of the
// data directory.
[[nodiscard]] result<std::shared_ptr<cluster_directory>> open_cluster_directory(
    const std::filesystem::path& data_directory, const std::string& node_name);
// The address is left empty.
[[nodiscard]] node_identity identity_of(const cluster_directory& directory);

class schema_group {
public:
  struct parts {
    links& network;
    state_machine& machine;
    std::shared_ptr<cluster_directory> directory;
    node_identity self;
    cluster_settings settings;
    // The store has queues, messages or users of its own: it can found a cluster, and cannot join one.
    bool has_content = false;
    logger log;
    // Called once: with success when the node is a member and has a roster (immediately if it was a member
    // before), or with the reason why it can never be a member.
    std::function<void(const result<void>&)> on_member;
    // Called when the node is no longer a member.
    std::function<void()> on_removed;
    // Called when the log cannot be trusted. It ends the process.
    std::function<void(const std::string&)> on_fatal;
    std::vector<std::uint32_t> master_keys{};  // the ids of this node's
  };

  schema_group() = default;
  virtual ~schema_group() = default;
  schema_group(const schema_group&) = delete;
  schema_group& operator=(const schema_group&) = delete;

  // A node's changes are applied in the order of these calls, each at most once, across leader changes.
  // Returns a ticket that is reported exactly once and never within this call: to `apply`, or to
  // `on_unanswered` after five seconds without progress.
  virtual std::uint64_t propose(std::string change) = 0;
  // Removes a member, which may be this node. If that is not possible, `done` gets `refused` with the reason.
  virtual void remove(node_number who, std::function<void(const result<void>&)> done) = 0;

  // Thread-safe. Returns null before `on_member`.
  [[nodiscard]] virtual std::shared_ptr<const roster> members() const = 0;

  // The member's process has probably exited. If it is the leader, the next election does not wait for the
  // timeout.
  virtual void on_refused(node_number who) = 0;
  // Returns true if the member's incarnation in the roster has ended: its port refuses connections, or a
  // later incarnation is connected. A member that is only silent may still run.
  [[nodiscard]] virtual bool has_stopped(node_number who) const = 0;
  // Sets the drained members. While this node is one of them, it transfers leadership to a voter that is not.
  virtual void avoid(std::vector<node_number> drained) = 0;
};

}  // namespace posthorn::cluster

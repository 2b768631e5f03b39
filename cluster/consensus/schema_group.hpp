// The Raft group of all nodes: it knows who the members are, and gives the changes of the schema one order. It does not know
// what a change means.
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
  std::uint16_t protocol = 1;  // it knows the entries and frames up to this version
  bool is_standby = false;     // it follows every log, never votes, keeps no queues, and nobody waits for it
  bool is_promoted = false;  // only `on_started` tells this: all other members go, and it has their replicas
};

// The cluster as this node knows it. After a start, that is what it knew last.
struct roster {
  cluster_id cluster{};
  node_number self{};
  std::vector<member> members;  // by number
  std::optional<node_number> leader;
  std::uint64_t term = 0;
  std::vector<store_id> removed{};  // these were members once

  // Null: there is no such member.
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

// The value that the group's log changes. Every node makes the same calls in the same order; after a start they begin again,
// with `restore` or from the empty value. Each call has an index of its own, which is one more than the last.
class state_machine {
public:
  state_machine() = default;
  virtual ~state_machine() = default;
  state_machine(const state_machine&) = delete;
  state_machine& operator=(const state_machine&) = delete;

  // `ticket` is the one that `propose` gave in this process, and 0 for every other change.
  virtual void apply(std::uint64_t index, std::string_view change, node_number from,
                     std::uint64_t ticket) = 0;
  // A member has started, for the first time or again. No change of its earlier incarnations follows.
  virtual void on_started(std::uint64_t index, const member& who) = 0;
  // A member has left or was forgotten. If a new store has come under its name, that one is `successor`.
  virtual void on_removed(std::uint64_t index, node_number who, std::optional<node_number> successor) = 0;
  // The value depends on this member protocol, so the leader admits no node that has an older one.
  [[nodiscard]] virtual std::uint16_t protocol() const noexcept { return 0; }
  [[nodiscard]] virtual std::string snapshot() const = 0;
  virtual result<void> restore(std::uint64_t index, std::string_view snapshot) = 0;

  // These two happen on one node only. The first is called once: the value has all that was committed before this start.
  virtual void on_current() = 0;
  // The fate of the change is unknown, since no majority answered in time. It may still be applied, with ticket 0.
  virtual void on_unanswered(std::uint64_t ticket, const error& why) = 0;
};

// The folder `cluster` of a data directory: the store's id, its incarnation, its promise, and the log of its groups.
class cluster_directory;

// Opens or makes it, and counts a start durably. The caller has the lock of the data directory.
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
    // Called once: the node is a member and has a roster, at once if it was one before. Or it never can be, and this is why.
    std::function<void(const result<void>&)> on_member;
    // The node is no member any more.
    std::function<void()> on_removed;
    // The log cannot be trusted: ends the process.
    std::function<void(const std::string&)> on_fatal;
  };

  schema_group() = default;
  virtual ~schema_group() = default;
  schema_group(const schema_group&) = delete;
  schema_group& operator=(const schema_group&) = delete;

  // The changes of a node are applied in the order of these calls, each at most once, whoever leads meanwhile. The ticket comes
  // back exactly once and never within this call: by `apply`, or by `on_unanswered` after five seconds without progress.
  virtual std::uint64_t propose(std::string change) = 0;
  // Takes a member out, which may be this node. `refused` says why that cannot be.
  virtual void remove(node_number who, std::function<void(const result<void>&)> done) = 0;

  // Any thread. Null before `on_member`.
  [[nodiscard]] virtual std::shared_ptr<const roster> members() const = 0;

  // The member's process is probably gone. If it leads, the next election does not wait for its silence.
  virtual void on_refused(node_number who) = 0;
  // Returns true if the member's incarnation in the roster has ended: its port refuses connections, or a later
  // incarnation is connected. A member that is only silent may still run.
  [[nodiscard]] virtual bool has_stopped(node_number who) const = 0;
  // These members are drained: while this node is one of them, it hands the lead to a voter that is not.
  virtual void avoid(std::vector<node_number> drained) = 0;
};

}  // namespace posthorn::cluster

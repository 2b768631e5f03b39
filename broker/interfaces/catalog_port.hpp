// The actor of the node's access_registry (access/access_registry.hpp): users, permissions, virtual hosts, limits, policies.
//
// Owns      the value. It stands in the port, where the successor of a killed actor finds it (actors/worker.hpp).
// Started   by the node's supervisor, after the committer and before the virtual hosts, with what the store held.
// Receives  access_request  from whoever administrates -> its function, when the change is durable, every later look
//                                                            at the snapshot sees it, and policies are applied: what a
//                                                            client sends from then on meets them
//           access_written  from the committer
//           vhost_emptied      from the actor of a virtual host that is being deleted
//           policies_applied   from actors of virtual hosts, when they are done with apply_policies
//           follow_access, proposal_answered from the cluster, which decides on all requests if there is one
// Sends     write_access       to the committer, one at a time: what arrives meanwhile is the next one
//           empty_vhost, apply_policies to actors of virtual hosts
// Stops     when its supervisor does.
#pragma once

#include "access/access_registry.hpp"
#include "actors/worker.hpp"
#include "broker/node_context.hpp"

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <variant>

namespace posthorn {

class access_logic;
struct child_definition;

using access_registry_ptr = std::shared_ptr<const access_registry>;

struct access_request {
  access_command command;
  // In the access registry's actor; may be null.
  std::function<void(const result<access_answer>&)> answer{};
};
struct access_written {
  std::optional<error> failed{};
};
struct vhost_emptied {
  std::string vhost;
};
// The policies of this step apply to all queues and exchanges that they concern.
struct policies_applied {
  std::uint64_t step = 0;
};
// The cluster has decided on these records: broker/interfaces/metadata_log.hpp.
struct follow_access {
  std::vector<access_record> records;
  std::uint64_t version = 0;            // the schema counts the changes of its records
  std::function<void()> when_followed;  // called in the actor, when they are durable, published and applied
};
using access_message = std::variant<access_request, access_written, vhost_emptied, policies_applied,
                                    follow_access, proposal_answered>;

// How the access registry is reached. The snapshot may be read at any time, from any thread, without waiting; it shows all
// that was ever answered.
class access_port : public std::enable_shared_from_this<access_port> {
public:
  static constexpr const char* kind = "posthorn.directory";

  // The broker follows changes of the access registry by these functions. They are called in its actor.
  struct hooks {
    // A new one has been made durable. Nobody knows it yet.
    std::function<void(const std::string& vhost)> start_vhost{};
    // It is being deleted, and nobody gets in any more: those who are in shall go.
    std::function<void(const std::string& vhost)> leave_vhost{};
    // Nothing is in it any more: its actors shall end.
    std::function<void(const std::string& vhost)> stop_vhost{};
    std::function<void(const std::string& user)> user_removed{};
    // Null when there is none.
    std::function<std::shared_ptr<vhost_port>(std::string_view name)> find_vhost{};
  };

  access_port(node_context& node, access_registry first);
  ~access_port();

  // Any thread.
  void post(access_message message);
  [[nodiscard]] access_registry_ptr snapshot() const noexcept {
    return snapshot_.load(std::memory_order_acquire);
  }
  // The snapshot's version, which is cheaper to read.
  [[nodiscard]] std::uint64_t version() const noexcept { return version_.load(std::memory_order_acquire); }
  void publish(access_registry_ptr next) noexcept;
  // `listener` is called in the actor after each new snapshot, and must not block. Null removes the listener of `owner`, which
  // is not called any more when this returns.
  void listen(const void* owner, std::function<void()> listener);
  [[nodiscard]] access_logic& logic() noexcept { return *state; }

  inbox<access_message> in;
  actor_status status;
  std::unique_ptr<access_logic> state;  // its actor's
  hooks follow;                         // fixed before anyone else knows the port

private:
  std::atomic<access_registry_ptr> snapshot_;
  std::atomic<std::uint64_t> version_;
  std::mutex listeners_mutex_;
  std::map<const void*, std::function<void()>> listeners_;
};

[[nodiscard]] child_definition access_child(node_context& node);

}  // namespace posthorn

// State shared by the parts of cluster/actors: access to the cluster thread, the sessions with other nodes,
// and the program's own actors.
//
// Ownership   shared with handles and references, which may outlive the node. After that they call only
//             `post`, which returns false.
// Threads     any, unless a member says otherwise.
#pragma once

#include "actors/plain_actors.hpp"
#include "broker/node_context.hpp"
#include "cluster/links/links.hpp"

#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <string>

namespace posthorn::cluster {

class actor_session;

class actor_network {
public:
  actor_network(links& over, node_context& of)
      : way{over},
        node{of},
        sent{of.system.metrics().counter_singleton("posthorn", "cluster-actor-messages",
                                                   "Messages that plain actors sent to other nodes.", "1",
                                                   true)},
        undelivered{
            of.system.metrics().counter_singleton("posthorn", "cluster-actor-messages-refused",
                                                  "Messages between plain actors of two nodes that could not "
                                                  "be serialized, buffered or deserialized.",
                                                  "1", true)} {}

  // Posts work to the cluster thread. Returns false and drops it if work with `is_last` was already posted.
  bool post(std::function<void()> work, bool is_last = false) {
    const std::lock_guard guard{post_mutex_};
    if (is_closed_) return false;
    is_closed_ = is_last;
    way.post(std::move(work));
    return true;
  }

  void share(const plain_actors* own) {
    const std::lock_guard guard{own_mutex_};
    own_ = own;
  }
  [[nodiscard]] result<actor_reference> find_own(std::string_view path) const {
    const std::lock_guard guard{own_mutex_};
    if (own_ == nullptr) return error{errc::unreachable, "this node runs no application actors"};
    return own_->find(path);
  }

  // Returns null if the named node is not up. Call it on the cluster thread.
  [[nodiscard]] actor_session* session_with(std::string_view name) const {
    const auto found = sessions.find(name);
    return found == sessions.end() ? nullptr : found->second.get();
  }
  [[nodiscard]] std::uint64_t next_id() noexcept { return ++last_id_; }

  links& way;
  node_context& node;
  caf::telemetry::int_counter* const sent;
  caf::telemetry::int_counter* const undelivered;
  log_rate_limiter lines;
  std::map<std::string, std::shared_ptr<actor_session>, std::less<>> sessions;  // on the cluster's thread

private:
  std::atomic<std::uint64_t> last_id_{0};
  std::recursive_mutex post_mutex_;  // work that is dropped may post as it is destroyed
  bool is_closed_ = false;
  mutable std::mutex own_mutex_;
  const plain_actors* own_ = nullptr;
};

}  // namespace posthorn::cluster

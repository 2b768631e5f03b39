// Applies the cluster metadata (the *schema*) to a node's broker. It hands one step at a time to the actor of
// a virtual host or of the access registry, so that changes become visible in log order. Entries that arrive
// meanwhile share a step.
//
// At startup, after a snapshot, and when the backlog is too long, it skips the entries and compares the
// broker with the schema instead.
//
// Threads   the cluster's.
#pragma once

#include "broker/messages.hpp"
#include "cluster/links/links.hpp"
#include "cluster/schema/other_followers.hpp"
#include "cluster/schema/replaced_outboxes.hpp"
#include "cluster/schema/schema.hpp"
#include "cluster/settings.hpp"

#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

namespace posthorn {

class broker;

namespace cluster {

// Returns all definitions of the broker, as the initial content of the schema.
[[nodiscard]] schema_image image_of(const broker& running);

class schema_follower {
public:
  struct parts {
    broker& running;
    const schema& truth;  // is founded, and includes every change that the broker has applied
    links& network;
    other_followers& others;
    logger log;
    std::function<void()> on_step;  // called when a step is done, to trigger `go_on`
  };
  explicit schema_follower(parts with) : with_{std::move(with)} {}

  // The action that this node must take for an entry.
  enum class role : std::uint8_t {
    follows,
    tells,  // it also announces and counts the changes
    // Like `tells`, but only after the other nodes have applied the entry, because a removed queue replies to
    // its client as soon as it learns of the removal.
    tells_last,
  };
  // The schema has just applied an entry with these effects.
  void add(schema_effects effects, role part);
  void compare_anew();
  // Removes these queues from the broker before the log does. The caller has to propose their removal.
  void close_queues(const std::string& vhost, const std::vector<queue_ptr>& queues);
  // Hands over the next step, if possible. It is called after every change, and by a timer while the follower
  // is busy.
  void go_on();

  [[nodiscard]] bool is_busy() const noexcept { return !steps_.empty(); }
  [[nodiscard]] std::uint64_t followed_index() const noexcept { return followed_; }

private:
  struct vhost_step {
    std::string vhost;
    std::vector<follow_topology::decided> changes{};
    bool is_deleted = false;  // the virtual host is emptied, and removed by a later step
  };
  struct records_step {
    std::vector<access_record> records;
    std::uint64_t version = 0;
  };
  struct step {
    std::variant<vhost_step, records_step> what;
    std::uint64_t completes = 0;         // the broker has followed up to this index afterwards
    std::uint64_t after_others = 0;      // the other nodes must reach this index first
    std::chrono::milliseconds since{0};  // when it began to wait for them
  };

  void add_changes(const std::string& vhost, topology::changes changes, role part);
  [[nodiscard]] bool concerns_closed_queue(const std::string& vhost, const topology_change& change);
  void compare();
  [[nodiscard]] bool are_outboxes_saved(const vhost_step& next, std::chrono::milliseconds now);
  void hand_over(vhost_step& next, std::function<void()> when_followed);
  void hand_over(records_step& next, std::function<void()> when_followed);
  void on_step_done();

  parts with_;
  std::deque<step> steps_;
  std::optional<std::chrono::milliseconds> handed_at_;  // when the first step was handed to an actor
  bool has_warned_ = false;                             // a warning that this step is slow has been logged
  bool has_to_compare_ = true;
  std::optional<replaced_outboxes> replaced_;  // The first step waits for these.
  // The schema still contains these queues, and the broker does not. The key is the virtual host and the
  // name.
  std::map<std::pair<std::string, std::string>, mailbox_id> closed_;
  std::uint64_t followed_ = 0;
};

}  // namespace cluster
}  // namespace posthorn

// Brings a node's broker to where the schema is. It hands one step at a time to the actor of a virtual host or of the access
// registry, so that they show the changes in the log's order; the entries that come meanwhile share a step.
//
// At first, after a snapshot, and when too much waits, it passes over the entries and compares the broker with the schema.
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

// Gives all that the broker has, to found the schema with.
[[nodiscard]] schema_image image_of(const broker& running);

class schema_follower {
public:
  struct parts {
    broker& running;
    const schema& truth;  // is founded, and has all that the broker has ever followed
    links& network;
    other_followers& others;
    logger log;
    std::function<void()> on_step;  // a step is done; it is time for `go_on`
  };
  explicit schema_follower(parts with) : with_{std::move(with)} {}

  // Says what this node has to do with an entry.
  enum class role : std::uint8_t {
    follows,
    tells,  // it also announces and counts the changes
    // It does that after the other nodes have followed, since a removed queue answers its client as soon as it hears of it.
    tells_last,
  };
  // The schema has just applied an entry with these effects.
  void add(schema_effects effects, role part);
  void compare_anew();
  // Removes these queues from the broker before the log does. The caller has to propose their removal.
  void close_queues(const std::string& vhost, const std::vector<queue_ptr>& queues);
  // Hands the next step over, if it may. Whoever changes something calls it, and so does a timer while it is busy.
  void go_on();

  [[nodiscard]] bool is_busy() const noexcept { return !steps_.empty(); }
  [[nodiscard]] std::uint64_t followed_index() const noexcept { return followed_; }

private:
  struct vhost_step {
    std::string vhost;
    std::vector<follow_topology::decided> changes{};
    bool is_deleted = false;  // the virtual host is emptied, and goes with a later step
  };
  struct records_step {
    std::vector<access_record> records;
    std::uint64_t version = 0;
  };
  struct step {
    std::variant<vhost_step, records_step> what;
    std::uint64_t completes = 0;         // the broker has followed up to this index afterwards
    std::uint64_t after_others = 0;      // the other nodes follow up to this index first
    std::chrono::milliseconds since{0};  // it waits for them since then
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
  std::optional<std::chrono::milliseconds> handed_at_;  // an actor has the first step since then
  bool has_warned_ = false;                             // the log says that this step takes long
  bool has_to_compare_ = true;
  std::optional<replaced_outboxes> replaced_;  // The first step waits for these.
  // The schema still contains these queues, and the broker does not. The key is the virtual host and the name.
  std::map<std::pair<std::string, std::string>, mailbox_id> closed_;
  std::uint64_t followed_ = 0;
};

}  // namespace cluster
}  // namespace posthorn

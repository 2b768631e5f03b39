// Tells the built-in actors that this node leads when their definitions in the catalog have changed.
//
// The catalog and an actor share no transaction, and the follower stores nothing. After a start or a change of leader, it
// therefore tells every actor that has a definition or a state. That covers crashes, imports and restores alike.
//
// Threads   `follow` runs in the actor of the reminders, and replies arrive on any thread.
#pragma once

#include "durable/controls/core/open_requests.hpp"

#include <set>

namespace posthorn {
class access_registry;
}

namespace posthorn::control {

class definition_follower : public std::enable_shared_from_this<definition_follower> {
public:
  definition_follower(node_context& node, std::shared_ptr<open_requests> requests)
      : node_{node}, requests_{std::move(requests)} {}

  // Returns false if it has to be called again after a pause.
  [[nodiscard]] bool follow();

private:
  static constexpr std::size_t open_max = 256;

  struct followed_kind {
    builtin_definitions known{};
    std::vector<std::weak_ptr<journal>> leads{};
  };

  [[nodiscard]] bool has_new_leads(const access_registry& access, std::string_view kind,
                                   followed_kind& of) const;
  void find_changes(const access_registry& access, const std::string& kind, const builtin_definitions& now);
  void refresh(const std::string& actor);

  node_context& node_;
  std::shared_ptr<open_requests> requests_;
  std::map<std::string, followed_kind> kinds_;
  std::set<std::string> due_;  // the names of actors

  std::mutex mutex_;  // guards what follows
  std::set<std::string> failed_;
  std::size_t open_count_ = 0;
};

}  // namespace posthorn::control

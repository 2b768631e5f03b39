// Notifies the references and subscribers on one node of changes in the actor trees of other nodes. This
// class implements both ends. They are registered again in each session, so they survive a restart of the
// other node.
//
// Threads   `follow` and `watch` on any, the rest on the cluster's.
#pragma once

#include "actors/event_bus.hpp"
#include "actors/user_actor.hpp"
#include "cluster/actors/actor_session.hpp"

namespace posthorn::cluster {

class remote_watches {
public:
  remote_watches(std::shared_ptr<actor_network> network, event_bus& bus);

  // Returns an entry that tracks the actor currently at `path` on that node, for as long as the entry is
  // kept.
  [[nodiscard]] std::shared_ptr<detail::user_actor> follow(const std::string& node, const std::string& path);
  // An empty `node` means all nodes, this one too.
  subscription watch(const std::string& node, const event_filter& filter, event_bus::callback tell);

  void on_up(actor_session& with);
  void on_down(const actor_session& with);
  void on_stands(actor_session& from, std::uint64_t id, std::uint64_t actor);
  void on_event(const actor_session& from, std::uint64_t id, wire::PlainFrame::Event::Reader told);

  void on_follow(actor_session& from, std::uint64_t id, const std::string& path);
  void on_unfollow(const actor_session& from, std::uint64_t id, const std::string& path);
  void on_watch(actor_session& from, std::uint64_t id, wire::PlainFrame::Watch::Reader wanted);
  void on_unwatch(const actor_session& from, std::uint64_t id);

  // Stops all notifications.
  void close();

private:
  struct own_reference {
    std::string node, path;
    std::shared_ptr<detail::user_actor> entry;
  };
  struct own_watch {
    std::string node;
    event_filter filter;
    event_bus::callback feed;

    [[nodiscard]] bool is_of(const actor_session& with) const { return node.empty() || node == with.name(); }
  };
  // The paths and events to which another node has subscribed.
  struct interests {
    std::set<std::pair<std::string, std::uint64_t>> paths;
    std::map<std::uint64_t, subscription> events;
  };

  static void announce(actor_session& to, std::uint64_t id, const own_watch& which);
  // The reference or watch with this id ends when the last copy of the returned pointer is destroyed.
  [[nodiscard]] std::shared_ptr<void> lifetime_of(std::uint64_t id, std::shared_ptr<void> kept = {});
  void forget(std::uint64_t id);
  void on_started(const std::string& path);
  void tell_who_stands(actor_session& to, std::uint64_t id, const std::string& path);

  const std::shared_ptr<actor_network> network_;
  event_bus& bus_;
  std::map<std::uint64_t, own_reference> references_;
  std::map<std::uint64_t, own_watch> watches_;
  std::map<std::string, interests> interests_;  // by the node's name
  // Subscribes to the bus before any of `interests_`, so that a reference is already up to date when the
  // start of its actor is reported.
  subscription starts_;
};

}  // namespace posthorn::cluster

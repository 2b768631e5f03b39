// A CAF handle for an actor that runs on another node. It has no mailbox and no thread: a callback receives
// the messages sent to it. Actors can monitor it and link to it like any other actor.
//
// Ownership   it lives while a handle to it exists, or while it is watched and has not terminated.
// Threads     any.
#pragma once

#include <caf/actor.hpp>
#include <caf/actor_proxy.hpp>
#include <caf/mailbox_element.hpp>

#include <functional>

namespace posthorn::cluster {

class remote_actor_proxy : public caf::actor_proxy {
public:
  // Runs on the sender's thread. Returns false if it rejects the message.
  using taker = std::function<bool(caf::mailbox_element&)>;

  // `on_unused` is called with the proxy's id if its last handle is released before it has terminated.
  [[nodiscard]] static caf::actor make(caf::actor_system& system, taker take,
                                       std::function<void(caf::actor_id)> on_unused = {});
  // Notifies all watchers of `which`, a proxy returned by `make`, that it has terminated.
  static void end(const caf::actor& which, caf::error reason);

  remote_actor_proxy(caf::actor_config& config, taker take, std::function<void(caf::actor_id)> on_unused);
  ~remote_actor_proxy() override;

  using actor_proxy::enqueue;
  bool enqueue(caf::mailbox_element_ptr what, caf::execution_unit* host) override;
  void attach(caf::attachable_ptr watcher) override;
  std::size_t detach(const caf::attachable::token& watcher) override;
  bool add_backlink(caf::abstract_actor* other) override;
  bool remove_backlink(caf::abstract_actor* other) override;
  void kill_proxy(caf::execution_unit* host, caf::error reason) override;

private:
  // The caller holds the actor's lock, and a handle.
  void stay_if_watched();

  const taker take_;
  const std::function<void(caf::actor_id)> on_unused_;
  caf::strong_actor_ptr itself_;
};

}  // namespace posthorn::cluster

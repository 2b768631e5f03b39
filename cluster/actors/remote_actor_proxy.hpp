// A handle of CAF's for an actor that runs elsewhere. It has no mailbox and no thread: a function takes what is sent to it.
// Actors monitor it and link to it as they do with any other.
//
// Ownership   it lives while somebody has its handle, or watches it and it has not ended.
// Threads     any.
#pragma once

#include <caf/actor.hpp>
#include <caf/actor_proxy.hpp>
#include <caf/mailbox_element.hpp>

#include <functional>

namespace posthorn::cluster {

class remote_actor_proxy : public caf::actor_proxy {
public:
  // Runs on the sender's thread. False: the message was not taken.
  using taker = std::function<bool(caf::mailbox_element&)>;

  // `on_unused` is called with its id when the last handle goes before the stand-in has ended.
  [[nodiscard]] static caf::actor make(caf::actor_system& system, taker take,
                                       std::function<void(caf::actor_id)> on_unused = {});
  // Tells all who watch `which`, a result of `make`, that it has ended.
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

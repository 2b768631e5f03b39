#include "cluster/actors/remote_actor_proxy.hpp"

#include <caf/actor_config.hpp>
#include <caf/actor_system.hpp>
#include <caf/default_attachable.hpp>
#include <caf/make_actor.hpp>
#include <caf/system_messages.hpp>

#include <utility>

namespace posthorn::cluster {

caf::actor remote_actor_proxy::make(caf::actor_system& system, taker take,
                                    std::function<void(caf::actor_id)> on_unused) {
  caf::actor_config config;
  return caf::make_actor<remote_actor_proxy, caf::actor>(system.next_actor_id(), system.node(), &system,
                                                         config, std::move(take), std::move(on_unused));
}

void remote_actor_proxy::end(const caf::actor& which, caf::error reason) {
  static_cast<remote_actor_proxy*>(caf::actor_cast<caf::abstract_actor*>(which))
      ->kill_proxy(nullptr, std::move(reason));
}

remote_actor_proxy::remote_actor_proxy(caf::actor_config& config, taker take,
                                       std::function<void(caf::actor_id)> on_unused)
    : actor_proxy{config}, take_{std::move(take)}, on_unused_{std::move(on_unused)} {}

remote_actor_proxy::~remote_actor_proxy() {
  if (on_unused_ && !getf(is_terminated_flag)) on_unused_(id());
}

bool remote_actor_proxy::enqueue(caf::mailbox_element_ptr what, caf::execution_unit*) {
  if (getf(is_terminated_flag)) {
    bounce(what);
    return false;
  }
  if (what->payload.match_elements<caf::exit_msg>()) {
    // The link to an actor that has ended is over.
    const caf::default_attachable::observe_token link{what->payload.get_as<caf::exit_msg>(0).source,
                                                      caf::default_attachable::link};
    detach(link);
  }
  return take_(*what);
}

void remote_actor_proxy::attach(caf::attachable_ptr watcher) {
  actor_proxy::attach(std::move(watcher));
  exclusive_critical_section([this] { stay_if_watched(); });
}

std::size_t remote_actor_proxy::detach(const caf::attachable::token& watcher) {
  const auto count = actor_proxy::detach(watcher);
  exclusive_critical_section([this] { stay_if_watched(); });
  return count;
}

bool remote_actor_proxy::add_backlink(caf::abstract_actor* other) {
  const bool added = actor_proxy::add_backlink(other);
  stay_if_watched();
  return added;
}

bool remote_actor_proxy::remove_backlink(caf::abstract_actor* other) {
  const bool removed = actor_proxy::remove_backlink(other);
  stay_if_watched();
  return removed;
}

void remote_actor_proxy::kill_proxy(caf::execution_unit* host, caf::error reason) {
  cleanup(std::move(reason), host);
  exclusive_critical_section([this] { stay_if_watched(); });
}

void remote_actor_proxy::stay_if_watched() { itself_.reset(attachables_head_ ? ctrl() : nullptr); }

}  // namespace posthorn::cluster

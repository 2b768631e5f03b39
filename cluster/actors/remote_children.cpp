#include "cluster/actors/remote_children.hpp"

#include "cluster/actors/remote_actor_proxy.hpp"

#include <caf/detail/sync_request_bouncer.hpp>
#include <caf/system_messages.hpp>

#include <utility>

namespace posthorn::cluster {

caf::actor remote_children::start(child_order order) {
  const auto id = network_->next_id();
  auto handle = remote_actor_proxy::make(
      network_->node.system, [this, id, way = network_](caf::mailbox_element& message) {
        return way->post([this, id, sender = message.sender, mid = message.mid, content = message.payload] {
          if (content.match_elements<caf::exit_msg>())
            return stop(id, content.get_as<caf::exit_msg>(0).reason);
          // Whoever has this handle from the tree reaches the child by it.
          const auto found = children_.find(id);
          if (found == children_.end() || !found->second.running)
            return caf::detail::sync_request_bouncer{caf::error{}}(sender, mid);
          found->second.running->enqueue(sender, mid, content, nullptr);
        });
      });
  const bool is_posted = network_->post([this, id, child = ordered_child{std::move(order), handle}] {
    children_.emplace(id, child);
    if (auto* to = network_->session_with(child.order.node)) return send_order(*to, id, child.order);
    network_->node.log(
        node_context::severity::info,
        "actor " + child.order.path + " starts when a node named '" + child.order.node + "' is up");
  });
  return is_posted ? handle : caf::actor{};
}

void remote_children::send_order(actor_session& to, std::uint64_t id, const child_order& order) {
  to.send(id, [&order](auto out) {
    out.initStartChild().setStarter(as_data(order.starter));
    out.getStartChild().setPath(as_data(order.path));
  });
}

void remote_children::stop(std::uint64_t id, const caf::error& reason) {
  const auto found = children_.find(id);
  if (found == children_.end()) return;
  auto* to = network_->session_with(found->second.order.node);
  if (to == nullptr) return on_ended(id, reason);
  found->second.stopped_for = reason;
  to->send(id, [&reason](auto out) { write_exit_reason(reason, out.initStopChild()); });
}

void remote_children::on_up(actor_session& with) {
  for (const auto& [id, child] : children_) {
    if (child.order.node == with.name()) send_order(with, id, child.order);
  }
}

void remote_children::on_down(const actor_session& with) {
  for (auto next = children_.begin(); next != children_.end();) {
    const auto& [id, child] = *next++;
    if (child.order.node == with.name() && child.stopped_for) on_ended(id, child.stopped_for);
  }
}

void remote_children::on_started(actor_session& from, std::uint64_t id, std::uint64_t actor) {
  const auto running = from.borrow(actor);
  const auto found = children_.find(id);
  if (!running || found == children_.end()) return;
  found->second.running = running;
  found->second.order.on_started(running);
  running->attach_functor([this, id](const caf::error& reason) { on_ended(id, reason); });
}

void remote_children::on_ended(std::uint64_t id, const caf::error& reason) {
  if (const auto gone = children_.extract(id)) remote_actor_proxy::end(gone.mapped().handle, reason);
}

}  // namespace posthorn::cluster

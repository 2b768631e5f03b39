#include "cluster/actors/singleton_orders.hpp"

#include "cluster/actors/remote_actor_proxy.hpp"

#include <caf/detail/sync_request_bouncer.hpp>
#include <caf/system_messages.hpp>

namespace posthorn::cluster {

namespace {

void send_want(actor_session& to, std::uint64_t id, const child_order& order) {
  to.send(id, [&order](auto out) { out.setWantSingleton(as_data(order.starter)); });
}

}  // namespace

caf::actor singleton_orders::start(child_order order) {
  const auto id = network_->next_id();
  const auto pass_on = [this, id](const caf::strong_actor_ptr& sender, caf::message_id mid,
                                  const caf::message& content) {
    if (content.match_elements<caf::exit_msg>()) return end(id, content.get_as<caf::exit_msg>(0).reason);
    const auto found = all_.find(id);
    if (found == all_.end() || !found->second.running)
      return caf::detail::sync_request_bouncer{caf::error{}}(sender, mid);
    found->second.running->enqueue(sender, mid, content, nullptr);
  };
  auto handle = remote_actor_proxy::make(
      network_->node.system, [pass_on, way = network_](caf::mailbox_element& message) {
        return way->post([pass_on, sender = message.sender, mid = message.mid, content = message.payload] {
          pass_on(sender, mid, content);
        });
      });
  const bool is_posted = network_->post([this, id, one = wanted{std::move(order), handle}] {
    all_.emplace(id, one);
    for (const auto& [name, session] : network_->sessions) send_want(*session, id, one.order);
    own_.on_want({nullptr, id}, one.order.starter);
  });
  return is_posted ? handle : caf::actor{};
}

void singleton_orders::on_up(actor_session& with) const {
  for (const auto& [id, one] : all_) send_want(with, id, one.order);
}

void singleton_orders::on_runs(std::uint64_t id, const caf::actor& running, std::uint64_t fence) {
  const auto found = all_.find(id);
  // The news of a former host may arrive late.
  if (!running || found == all_.end() || fence < found->second.fence) return;
  found->second.running = running;
  found->second.fence = fence;
  found->second.order.on_started(running);
}

void singleton_orders::end(std::uint64_t id, const caf::error& reason) {
  const auto gone = all_.extract(id);
  if (gone.empty()) return;
  for (const auto& [name, session] : network_->sessions)
    session->send(id, [](auto out) { out.setDropSingleton(); });
  own_.on_drop({nullptr, id});
  remote_actor_proxy::end(gone.mapped().handle, reason);
}

}  // namespace posthorn::cluster

#include "cluster/failover/leader_session.hpp"

#include "broker/queues/removed_queue.hpp"
#include "cluster/groups/group_peers.hpp"
#include "cluster/queues/remote_trace.hpp"

#include <algorithm>

namespace posthorn::cluster {

namespace {

// Deliveries have so long beyond the lease to reach another node's connections. A successor gives their messages away only
// when that node has answered it, or has been silent for the time of an election, which is longer.
constexpr std::chrono::milliseconds permit_grace{500};
// A permit ends before a successor can count its node as silent. That time runs from the node's last heartbeat.
constexpr auto permit_time = group_silence_max - quiet_tick - group_tick;
static_assert(permit_time <= permit_time_max);
// The clocks of two nodes drift apart by less than one part in so many.
constexpr int clock_drift_parts = 1000;
// The leader may be the one that is cut off. It waits this long beyond its lease, so that it removes no node from
// the holder set.
constexpr std::chrono::milliseconds refusal_margin{50};
constexpr std::chrono::seconds kind_wait_max{8};

}  // namespace

leader_session::leader_session(failover_transport& way, node_number node, lead_part invitation,
                               std::function<void(news_message)> hear)
    : way_{way},
      node_{node},
      head_{std::move(invitation)},
      id_{node_context::next_id<connection_id>(way.node.last_connection)},
      remote_client_{make_remote_client(way.node.system, watched::no, std::move(hear))} {
  way_.send(node_, {0, {}, head_});
}

leader_session::~leader_session() { end_remote_client(remote_client_); }

// --- to the mailboxes ---------------------------------------------------------------------------------------------

void leader_session::note_time(std::int64_t shown) {
  its_time_ = std::clamp<std::int64_t>(shown, 0, INT64_MAX / 2);
  own_time_ = way_.network.now();
}

claims::holder leader_session::receive(mailbox_claims::holder claimed, bool keeps_messages,
                                       claims& of_queue) {
  receive_call(claimed.as, remote_client_, id_, limits_, way_.node.clock);
  auto& request = std::get<consume>(claimed.as.what);
  // This answer tells the queue which deliveries the consumer has lost.
  if (!keeps_messages && !claimed.held.empty())
    of_queue.answers.push_back({request.consumer.id, outcome::released, std::exchange(claimed.held, {})});
  return {std::move(request), claimed.consumes, std::move(claimed.held)};
}

std::shared_ptr<queue_port> leader_session::enter(const mailbox_claims& claimed) {
  auto queue = way_.leads.find(head_.group, claimed.to.id, claimed.to.name);
  for (const auto& one : claimed.holders) {
    const auto id = std::get<consume>(one.as.what).consumer.id;
    holders_[id] = queue;
    if (!queue) tell(client_news{{}, consumer_cancelled{id}});
  }
  return queue;
}

void leader_session::take_late(const std::vector<mailbox_claims>& claimed) {
  for (const auto& one : claimed) {
    const auto queue = enter(one);
    if (!queue) continue;
    auto late = std::make_shared<claims>(claims{{}, one.answers});
    for (const auto& holder : one.holders) {
      if (holder.consumes) late->holders.push_back(receive(holder, false, *late));
    }
    queue->post(take_over{std::move(late)});
  }
}

void leader_session::take(traffic& calls) {
  is_probed_ = is_probed_ || calls.lead.step == lead_step::probe;
  take_late(calls.lead.claimed);
  for (auto& item : calls.items) {
    if (auto* call = std::get_if<queue_call>(&item)) take(*call);
    if (const auto* answered = std::get_if<limit_answered>(&item)) limits_.on(*answered);
  }
}

void leader_session::take(queue_call& call) {
  const bool is_for_actor = source_of(call.to.id) == id_source::name;
  const bool stands_behind = is_for_actor && early_.contains(call.to.name);
  const auto queue = stands_behind ? nullptr : way_.leads.find(head_.group, call.to.id, call.to.name);
  // Nothing would bound the messages for which nobody waits.
  if (queue || !is_for_actor || std::holds_alternative<arrived>(call.what)) return pass_on(call, queue);
  auto& early = early_[call.to.name];
  if (!stands_behind) early.until = way_.network.now() + kind_wait_max + 4 * way_.groups.pace().round();
  early.calls.push_back(std::move(call));
}

void leader_session::retry_early_calls() {
  for (auto at = early_.begin(); at != early_.end();) {
    auto& [until, calls] = at->second;
    const auto queue = way_.leads.find(head_.group, calls.front().to.id, at->first);
    if (!queue && way_.network.now() < until) {
      ++at;
      continue;
    }
    for (auto& call : calls) pass_on(call, queue);
    at = early_.erase(at);
  }
}

void leader_session::pass_on(queue_call& call, const std::shared_ptr<queue_port>& queue) {
  receive_call(call, remote_client_, id_, limits_, way_.node.clock);
  if (auto* batch = std::get_if<publish_batch>(&call.what)) {
    batch->count.node = node_;
    trace_remote_publishes(way_.node, node_, call.to.vhost, queue, *batch);
    for (auto& one : batch->messages) one.from = {id_.value << 16U};
  } else if (const auto made = holder_made_by(call.what)) {
    holders_[*made] = queue;
  } else if (const auto* released = std::get_if<release_holders>(&call.what)) {
    for (const auto id : released->holders) holders_.erase(id);
  } else if (const auto* shared = std::get_if<share_limit>(&call.what);
             shared != nullptr && shared->token == 0) {
    return;  // the call has only changed a limit
  }
  if (!queue) {
    // Publishes are refused. Their own node confirms them all the same if it knows that the queue was deleted.
    const auto described = "queue " + quoted_name(call.to.name) + " in vhost " + quoted_name(call.to.vhost);
    return std::visit(removed_queue{described, true}, call.what);
  }
  note_departure(call, *queue, way_.node.now());
  std::visit([&](auto& message) { queue->post(std::move(message)); }, call.what);
}

// The release stands in each mailbox's inbox before anything of the node's next attachment.
void leader_session::release_all() {
  std::map<mailbox_id, std::pair<std::shared_ptr<queue_port>, release_holders>> by_queue;
  for (const auto& [id, at] : std::exchange(holders_, {})) {
    const auto queue = at.lock();
    if (!queue) continue;
    auto& [port, released] = by_queue[queue->id];
    port = queue;
    released.holders.push_back(id);
    released.is_node_lost = true;
  }
  for (auto& [id, one] : by_queue) {
    one.first->last_consumer = departure_with(node_, way_.node);
    one.first->post(std::move(one.second));
  }
}

// --- to the node --------------------------------------------------------------------------------------------------

void leader_session::tell(client_news news) {
  if (const auto* told = std::get_if<settled>(&news.what)) {
    settlements_.insert(settlements_.end(), told->settlements.begin(), told->settlements.end());
  } else {
    shift_expiries(news.what, way_.node.clock.cluster_ahead());
    news_.emplace_back(std::move(news));
  }
}

void leader_session::on_refused() {
  if (std::exchange(is_refused_, true)) return;
  const auto lease_end = std::max(way_.network.now() + lease_time_min, way_.groups.lease_end(head_.group));
  permit_end_ = std::max(permit_end_, lease_end + refusal_margin);
}

bool leader_session::is_given_up() const {
  return is_refused_ && !way_.groups.hears(node_) && permit_end_ < way_.network.now();
}

void leader_session::send_gathered() {
  is_refused_ = is_refused_ && !way_.groups.hears(node_);
  if (settlements_.empty() && news_.empty() && !unsent_holder_set_ && !is_probed_) return;
  traffic out{0, {}, head_};
  out.lead.step = lead_step::news;
  const auto lease_end = way_.groups.lease_end(head_.group);
  if (!is_refused_ && way_.network.now() < lease_end) {
    auto end =
        node_ == way_.node.number ? lease_end : std::min(lease_end + permit_grace, own_time_ + permit_time);
    // Every successor waits for the end of an extended lease, also after a transfer.
    if (lease_end - way_.network.now() > lease_time_min) end = std::max(end, lease_end);
    permit_end_ = std::max(permit_end_, end);
    const auto span = (end - own_time_).count();
    out.lead.time = its_time_ + span - span / clock_drift_parts;
    out.lead.holder_nodes = std::exchange(unsent_holder_set_, std::nullopt);
    out.items = std::exchange(news_, {});
    is_probed_ = false;
  } else {
    if (!is_refused_ && (!news_.empty() || unsent_holder_set_ || is_probed_))
      way_.groups.request_lease(head_.group);
    if (settlements_.empty()) return;
  }
  if (!settlements_.empty())
    out.items.emplace_back(client_news{{}, settled{std::exchange(settlements_, {})}});
  way_.send(node_, std::move(out));
}

void leader_session::send_end() {
  traffic out{0, {}, head_};
  out.lead.step = lead_step::end;
  way_.send(node_, std::move(out));
}

}  // namespace posthorn::cluster

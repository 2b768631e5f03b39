#include "cluster/failover/failover.hpp"

#include "access/group_record.hpp"
#include "actors/run_here.hpp"
#include "actors/woken_together.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/queues/writing/merged_messages.hpp"
#include "cluster/failover/group_proxy.hpp"
#include "cluster/failover/leader_sessions.hpp"
#include "cluster/queues/guarded_forwarding.hpp"
#include "cluster/queues/schema_gate.hpp"
#include "cluster/schema/shared_schema.hpp"

#include <boost/unordered/unordered_flat_map.hpp>

#include <map>
#include <set>

namespace posthorn::cluster {

namespace {

constexpr std::chrono::milliseconds finish_look_pause{5};
constexpr unsigned finish_look_count_max = 200;

// Joins the messages for each durable actor, and clears `to` of those that became part of an earlier one.
void merge_by_actor(std::vector<std::vector<proxied_message>>& all) {
  if (all.size() < 2) return;
  boost::unordered_flat_map<std::uint64_t, proxied_message*> last_for;
  for (auto& messages : all) {
    for (auto& one : messages) {
      if (one.to->path.empty()) continue;
      auto& last = last_for[one.to->id.value];
      if (last != nullptr && last->to == one.to && merge_messages(last->what, one.what)) {
        one.to.reset();
      } else {
        last = &one;
      }
    }
  }
}

// A mailbox that copies or encrypts more must not run on the cluster's thread.
bool has_few_bytes(const traffic& calls) {
  constexpr std::size_t size_max = std::size_t{32} << 10U;
  std::size_t size = 0;
  for (const auto& item : calls.items) {
    const auto* call = std::get_if<queue_call>(&item);
    const auto* batch = call != nullptr ? std::get_if<publish_batch>(&call->what) : nullptr;
    if (batch == nullptr) continue;
    for (const auto& one : batch->messages) {
      size += one.message->footprint();
      if (size > size_max) return false;
    }
  }
  return true;
}

}  // namespace

// Hands each event to the proxy or the lead of its group.
class failover::sides {
public:
  using posted = std::vector<proxied_message>;

  sides(node_context& node, links& network, shared_schema& schema, journal_groups& groups,
        group_leaderships& leads)
      : gate_{network, schema, [this](node_number from, traffic& come) { take(from, come); }},
        way_{node,  network, groups,
             leads, gate_,   [this](node_number to, traffic what) { send(to, std::move(what)); }},
        posted_{
            std::make_shared<intake<posted>>(network, [this](std::vector<posted>& all) { on_posted(all); })} {
    network.listen(topic::failover,
                   {.on_frame = [this](node_number from, const frame& come) { gate_.on_frame(from, come); },
                    .on_up = [this](node_number other) { on_up(other); },
                    .on_down = [this](node_number other) { on_down(other); },
                    .on_refused = [this](node_number other) { on_refused(other); }});
    schema.on_groups([this](const auto&) { follow_successions(); });
    groups.listen({.on_lease = [this](group_id group) { on_lease(group); }});
    leads.listen({.on_begun = [this](group_id group, std::uint64_t epoch) { on_begun(group, epoch); },
                  .on_ended = [this](group_id group) { on_ended(group); }});
  }

  void forward(posted messages) { posted_->add(std::move(messages)); }
  void finish(const std::function<void()>& done, unsigned looks_left) {
    bool is_finished = true;
    for (auto& [group, proxy] : proxies_) is_finished = proxy.finish() && is_finished;
    if (is_finished || looks_left == 0) return done();
    way_.network.after(finish_look_pause, [this, done, looks_left] { finish(done, looks_left - 1); });
  }
  void detach() {
    posted_->close();
    proxies_.clear();
    leads_.clear();
  }

private:
  group_proxy& proxy_of(group_id group) { return proxies_.try_emplace(group, way_, group).first->second; }

  // A client may keep the port of an actor while its group is split.
  [[nodiscard]] group_id group_of(const queue_port& port) const {
    if (port.path.empty() || !replaced_.contains(port.group)) return port.group;
    return followed_->group_of_actor(port.origin->name);
  }

  // All messages are routed by one snapshot, so that no proxy gets one before it has its predecessor's.
  void follow_successions() {
    const auto before = std::exchange(followed_, way_.node.access->snapshot());
    if (before == followed_) return;
    std::set<group_id> ended, begun;
    for (const auto& group : followed_->groups()) {
      if (group->ancestors.empty() || (before && before->find_group(group->id) != nullptr)) continue;
      begun.insert(group->id);
      for (const auto ancestor : group->ancestors) {
        proxy_of(group->id).succeed(proxy_of(ancestor), before != nullptr);
        if (replaced_.insert(ancestor).second) ended.insert(ancestor);
      }
    }
    for (const auto group : ended) {
      proxy_of(group).hand_over([this](const queue_port& port) -> group_proxy& {
        return proxy_of(followed_->group_of_actor(port.origin->name));
      });
    }
    for (const auto group : begun) proxy_of(group).resume();
  }

  void on_posted(std::vector<posted>& all) {
    follow_successions();
    std::set<group_id> touched;
    const auto to_proxy = [&](proxied_message& one) {
      const auto group = group_of(*one.to);
      touched.insert(group);
      proxy_of(group).forward(one);
    };
    merge_by_actor(all);
    guarded_forwarding guarded;
    for (auto& messages : all) {
      for (auto& one : messages) {
        if (one.to) guarded.forward(one, to_proxy);
      }
    }
    for (const auto group : touched) proxy_of(group).send_gathered();
    guarded.finish();
  }

  void send(node_number to, traffic what) {
    if (to == way_.node.number)
      return way_.network.post([this, to, own = std::move(what)]() mutable { take(to, own); });
    gate_.name_index(what);
    way_.network.send(to, topic::failover, frame_of(what));
  }

  void take(node_number from, traffic& come) {
    if (come.lead.group == group_id{}) return way_.network.drop(from, "a frame has no Raft group");
    if (come.lead.step < lead_step::claim) return proxy_of(come.lead.group).on(from, come);
    const run_here mailboxes{way_.node.system, has_few_bytes(come)};
    const woken_together others;
    if (const auto found = leads_.find(come.lead.group); found != leads_.end()) found->second->on(from, come);
  }

  void on_up(node_number other) {
    up_.insert(other);
    for (auto& [group, proxy] : proxies_) proxy.on_up();
    for (const auto& [group, lead] : leads_) lead->invite(other);
  }
  void on_down(node_number other) {
    up_.erase(other);
    gate_.on_down(other);
    for (auto& [group, proxy] : proxies_) proxy.on_down(other);
    for (const auto& [group, lead] : leads_) lead->on_down(other);
  }
  void on_refused(node_number other) {
    for (const auto& [group, lead] : leads_) lead->on_refused(other);
  }

  void on_begun(group_id group, std::uint64_t epoch) {
    const auto& lead = leads_[group] = std::make_shared<leader_sessions>(way_, group, epoch);
    lead->invite(way_.node.number);
    for (const auto other : up_) lead->invite(other);
    lead->await_claims();
  }
  void on_lease(group_id group) {
    if (const auto found = leads_.find(group); found != leads_.end()) found->second->on_lease();
  }
  void on_ended(group_id group) {
    if (const auto lead = leads_.extract(group)) lead.mapped()->on_ended();
  }

  schema_gate gate_;
  failover_transport way_;
  const std::shared_ptr<intake<posted>> posted_;
  std::set<node_number> up_;
  std::shared_ptr<const access_registry> followed_;
  std::set<group_id> replaced_;
  // No proxy ends while the thread runs, since its numbers must only grow.
  std::map<group_id, group_proxy> proxies_;
  std::map<group_id, std::shared_ptr<leader_sessions>> leads_;
};

failover::failover(node_context& node, links& network, shared_schema& schema, journal_groups& groups,
                   group_leaderships& leads)
    : sides_{std::make_unique<sides>(node, network, schema, groups, leads)} {}
failover::~failover() = default;

void failover::forward(std::vector<proxied_message> messages) { sides_->forward(std::move(messages)); }
void failover::finish(std::function<void()> done) { sides_->finish(done, finish_look_count_max); }
void failover::detach() { sides_->detach(); }

}  // namespace posthorn::cluster

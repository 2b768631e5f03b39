#include "cluster/failover/leader_sessions.hpp"

#include <algorithm>
#include <tuple>

namespace posthorn::cluster {

namespace {

// Claims are awaited for the time of an election. It is counted in looks, so that a leader which is busy blames nobody.
constexpr std::chrono::milliseconds claims_look_pause{10};
constexpr std::chrono::milliseconds claims_wait_time{1000};
constexpr std::chrono::milliseconds early_calls_pause{20};

}  // namespace

leader_sessions::leader_sessions(failover_transport& way, group_id group, std::uint64_t epoch)
    : way_{way},
      group_{group},
      epoch_{epoch},
      look_count_max_{
          static_cast<std::uint64_t>((claims_wait_time + way.groups.pace().round_trip) / claims_look_pause)},
      news_{std::make_shared<intake<heard_news>>(way.network, [this](auto& all) { on_news(all); })} {}

leader_session* leader_sessions::find(node_number node, std::uint64_t attachment) {
  const auto found = sessions_.find(node);
  return found != sessions_.end() && found->second.number() == attachment ? &found->second : nullptr;
}

void leader_sessions::invite(node_number node) {
  dismiss(node);
  const auto number = ++last_attachment_;
  sessions_.try_emplace(node, way_, node, lead_part{group_, epoch_, number, lead_step::invite},
                        [news = news_, node, number](news_message what) {
                          news->add({node, number, std::move(what)});
                        });
}

void leader_sessions::on_down(node_number node) {
  if (holder_set_.since(node) == 0) return dismiss(node);
  const auto& session = sessions_.at(node);
  // The node is never dismissed at once: the groups hear of its end next, and may end this lead.
  const auto left = std::max(session.permit_end() - way_.network.now(), std::chrono::milliseconds{0});
  way_.network.after(left, [weak = weak_from_this(), node, number = session.number()] {
    const auto self = weak.lock();
    if (self && self->find(node, number) != nullptr) self->dismiss(node);
  });
}

void leader_sessions::dismiss(node_number node) {
  const auto session = sessions_.extract(node);
  if (gathering_) {
    gathering_->shown.erase(node);
    gathering_->claimed.erase(node);
  }
  if (holder_set_.since(node) == 0) return;
  holder_set_.remove(node);
  send_holder_set();
  session.mapped().release_all();
}

void leader_sessions::on(node_number from, traffic& come) {
  auto* session = come.lead.epoch == epoch_ ? find(from, come.lead.attachment) : nullptr;
  if (session == nullptr) return;
  const bool is_claim = come.lead.step == lead_step::claim;
  if (is_claim == (holder_set_.since(from) != 0) || is_claim != come.lead.holder_nodes.has_value())
    return way_.network.drop(from, "it sent claims and calls out of order");
  session->note_time(come.lead.time);
  if (is_claim) return on_claim(from, *session, come.lead);
  session->take(come);
  session->send_gathered();
  if (session->has_early_calls()) retry_later();
}

void leader_sessions::retry_later() {
  if (std::exchange(is_retry_due_, true)) return;
  way_.network.after(early_calls_pause, [weak = weak_from_this()] {
    const auto self = weak.lock();
    if (!self) return;
    self->is_retry_due_ = false;
    for (auto& [node, session] : self->sessions_) {
      session.retry_early_calls();
      if (session.has_early_calls()) self->retry_later();
    }
  });
}

void leader_sessions::on_refused(node_number node) {
  if (const auto found = sessions_.find(node); found != sessions_.end()) found->second.on_refused();
}

void leader_sessions::on_claim(node_number from, leader_session& session, lead_part& claim) {
  if (gathering_) {
    gathering_->shown[from] = std::move(*claim.holder_nodes);
    gathering_->claimed[from] = std::move(claim.claimed);
    return open_if_ready();
  }
  holder_set_.add(from, *claim.holder_nodes);
  session.take_late(claim.claimed);
  send_holder_set();
}

void leader_sessions::on_lease() {
  if (gathering_) return open_if_ready();
  // A killed node is down only seconds later. Should it live after all, it finds the new invitation in its session.
  const auto gone =
      std::find_if(holder_set_.entries.begin(), holder_set_.entries.end(),
                   [this](const holder_set::entry& one) { return sessions_.at(one.node).is_given_up(); });
  if (gone != holder_set_.entries.end()) invite(gone->node);
  send_gathered();
}

void leader_sessions::on_ended() {
  for (auto& [node, session] : sessions_) session.send_end();
}

// --- opening ------------------------------------------------------------------------------------------------------

void leader_sessions::await_claims() {
  way_.network.after(claims_look_pause, [weak = weak_from_this()] {
    const auto self = weak.lock();
    if (!self || !self->gathering_) return;
    ++self->gathering_->look_count;
    if (self->awaits_claims()) self->await_claims();
    self->open_if_ready();
  });
}

bool leader_sessions::awaits_claims() const { return gathering_->look_count < look_count_max_; }

void leader_sessions::open_if_ready() {
  if (way_.groups.lease_end(group_) <= way_.network.now()) return way_.groups.request_lease(group_);
  const bool is_patient = awaits_claims();
  for (const auto& [node, session] : sessions_) {
    if (gathering_->shown.contains(node)) continue;
    if (node == way_.node.number || way_.gate.holds_back(node) || (is_patient && way_.groups.hears(node)))
      return;
  }
  // A node in the holder set may not have its session with this one yet.
  const auto is_coming = [this](const holder_set::entry& one) {
    return !sessions_.contains(one.node) && way_.groups.hears(one.node);
  };
  for (const auto& [node, one] : gathering_->shown) {
    if (is_patient && std::any_of(one.entries.begin(), one.entries.end(), is_coming)) return;
  }
  open(*std::exchange(gathering_, std::nullopt));
}

void leader_sessions::open(const gathering& all) {
  holder_set_ = holder_set::following(epoch_, all.shown);
  std::map<mailbox_id, std::shared_ptr<claims>> gathered;
  // The consumers of a node that was once removed from the holder set came anew when it was added again.
  std::multimap<std::tuple<mailbox_id, std::uint64_t, std::uint64_t>, claims::holder> in_order;
  for (const auto& [node, claimed] : all.claimed) {
    const auto since = holder_set_.since(node);
    const bool is_kept = since == all.shown.at(node).since(node);
    for (const auto& one : claimed) {
      auto& its = gathered[one.to.id];
      if (!its) its = std::make_shared<claims>();
      its->answers.insert(its->answers.end(), one.answers.begin(), one.answers.end());
      for (const auto& holder : one.holders) {
        in_order.emplace(std::tuple{one.to.id, std::max(since, holder.rank), holder.rank},
                         sessions_.at(node).receive(holder, is_kept, *its));
      }
    }
  }
  for (auto& [key, holder] : in_order) gathered.at(std::get<0>(key))->holders.push_back(std::move(holder));
  way_.leads.open(group_, std::move(gathered));
  for (const auto& [node, claimed] : all.claimed) {
    for (const auto& one : claimed) sessions_.at(node).enter(one);
  }
  send_holder_set();
}

// --- news ---------------------------------------------------------------------------------------------------------

void leader_sessions::on_news(std::vector<heard_news>& all) {
  for (auto& one : all) {
    const auto rank = std::holds_alternative<reply>(one.what) ? ++holder_set_.rank : 0;
    if (auto* session = find(one.node, one.attachment))
      session->tell(client_news{{}, std::move(one.what), rank});
  }
  send_gathered();
}

void leader_sessions::send_holder_set() {
  for (const auto& entry : holder_set_.entries) sessions_.at(entry.node).tell(holder_set_);
  send_gathered();
}

void leader_sessions::send_gathered() {
  for (auto& [node, session] : sessions_) session.send_gathered();
}

}  // namespace posthorn::cluster

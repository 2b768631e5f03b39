#include "cluster/failover/attachment.hpp"

#include "cluster/groups/group_peers.hpp"
#include "cluster/queues/call_translation.hpp"

#include <algorithm>

namespace posthorn::cluster {

attachment::attachment(failover_transport& way, group_id group) : way_{way}, group_{group} { make_permit(); }

void attachment::claim(node_number leader, const lead_part& invitation, std::vector<mailbox_claims> claimed) {
  end();
  leader_ = leader;
  epoch_ = invitation.epoch;
  number_ = invitation.attachment;
  send(lead_step::claim, {0, {}, {.holder_nodes = holder_set_, .claimed = std::move(claimed)}});
}

bool attachment::attach(holder_set told) {
  const bool is_kept = told.since(way_.node.number) == holder_set_.since(way_.node.number);
  holder_set_ = std::move(told);
  is_attached_ = true;
  if (is_kept) return true;
  permit_->revoke();
  make_permit();
  // Answers that have waited are about messages which their holders have lost.
  std::erase_if(gathered_.items,
                [](const traffic_item& item) { return !std::holds_alternative<queue_call>(item); });
  for (auto& item : gathered_.items) {
    if (auto* held = std::get_if<answer_held>(&std::get<queue_call>(item).what)) held->answers.clear();
  }
  return false;
}

void attachment::note_rank(std::uint64_t rank) noexcept {
  holder_set_.rank = std::max(holder_set_.rank, rank);
}

void attachment::end() {
  leader_.reset();
  is_attached_ = is_probing_ = false;
  gathered_ = {};
  end_permit_at(0);
  watch_permit(false);
}

// --- calls --------------------------------------------------------------------------------------------------------

void attachment::call(queue_port& to, call_message what) {
  if (leader_) gathered_.items.emplace_back(call_to(to, std::move(what)));
}

publish_batch& attachment::batch_for(queue_port& to) {
  auto& items = gathered_.items;
  const auto* last = items.empty() ? nullptr : std::get_if<queue_call>(&items.back());
  // The id of an actor is only the hash of its name.
  if (last == nullptr || !std::holds_alternative<publish_batch>(last->what) || last->to.id != to.id ||
      last->to.name != to.origin->name)
    call(to, publish_batch{});
  return std::get<publish_batch>(std::get<queue_call>(items.back()).what);
}

void attachment::answer_late(const queue_port& to, std::vector<held_answer> answers) {
  if (leader_) gathered_.lead.claimed.push_back({address_of(to), {}, std::move(answers)});
}

void attachment::add(limit_answered answered) {
  if (leader_) gathered_.items.emplace_back(answered);
}

void attachment::send_gathered() {
  if (is_attached_ && (!gathered_.items.empty() || !gathered_.lead.claimed.empty()))
    send(lead_step::calls, std::exchange(gathered_, {}));
}

void attachment::send(lead_step step, traffic what) {
  what.lead.group = group_;
  what.lead.epoch = epoch_;
  what.lead.attachment = number_;
  what.lead.step = step;
  what.lead.time = sent_at_ = way_.node.now();
  way_.send(*leader_, std::move(what));
}

// --- the permit ---------------------------------------------------------------------------------------------------

// The links outlive every connection, and run nothing once this is gone.
void attachment::make_permit() {
  permit_ = std::make_shared<delivery_lease>([this, &network = way_.network](const connection_actor& by) {
    network.post([this, by] {
      waiting_.emplace(by.id(), by);
      wake_waiting();
    });
  });
}

void attachment::end_permit_at(std::int64_t time) {
  permit_->set_end(way_.node.faults.in_cluster == "no_permit" ? INT64_MAX : time);
}

bool attachment::is_permitted() const { return permit_->at(way_.node.now()) == delivery_lease::state::valid; }

void attachment::probe() {
  if (is_attached_ && !std::exchange(is_probing_, true)) send(lead_step::probe, {});
}

void attachment::renew(std::int64_t end) {
  const bool was_probing = std::exchange(is_probing_, false);
  // A later end was computed from a time that this node sent before the cluster set its time back.
  const auto now = way_.node.now();
  const auto span_max = permit_time_max.count() + (now < sent_at_ ? 0 : lease_time_max.count());
  end_permit_at(end <= now + span_max ? std::min(end, now + permit_time_max.count()) : 0);
  watch_permit(was_probing && end <= now);
  if (!waiting_.empty()) wake_waiting();
}

void attachment::watch_permit(bool is_missing) {
  if (!is_missing && !unpermitted_since_) return;
  const auto now = way_.network.now(), since = unpermitted_since_.value_or(now);
  unpermitted_since_ = is_missing ? std::optional{since} : std::nullopt;
  if (now - since < stall_time) return;
  auto& node = way_.node;
  const auto path = "/cluster/groups/" + std::to_string(group_.value) + "/deliveries";
  if (!is_missing || !leader_) return node.problems.end(problem_kind::stalled, path);
  node.problems.begin(problem_kind::stalled, path,
                      "nothing is delivered to this node's clients, because the link to the leader '" +
                          node.others->name_of(*leader_) + "' is too slow",
                      node.clock.date());
}

void attachment::wake_waiting() {
  if (!is_permitted()) return probe();
  for (const auto& [id, one] : std::exchange(waiting_, {})) caf::anon_send(one, deliver{{}, permit_});
}

}  // namespace posthorn::cluster

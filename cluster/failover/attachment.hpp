// The attachment of this node's clients to the lead of one group: it carries their calls there, and keeps their permit.
//
//   detached --claim--> claiming --take_seat--> seated        `claim` and `end` may come in any phase
//
// Calls are dropped while it is detached, since the next claims say what came of them. They wait while it is claiming.
//
// Threads   the cluster's.
#pragma once

#include "broker/queues/delivery_lease.hpp"
#include "cluster/failover/failover_transport.hpp"

#include <map>
#include <memory>
#include <optional>
#include <vector>

namespace posthorn::cluster {

class attachment {
public:
  attachment(failover_transport& way, group_id group);
  attachment(const attachment&) = delete;
  attachment& operator=(const attachment&) = delete;

  [[nodiscard]] std::optional<node_number> leader() const noexcept { return leader_; }
  [[nodiscard]] bool is_seated() const noexcept { return is_seated_; }
  [[nodiscard]] bool is_outdated(const lead_part& invitation) const noexcept {
    return invitation.epoch < epoch_;
  }
  [[nodiscard]] bool is_meant(node_number from, const lead_part& lead) const noexcept {
    return leader_ == from && lead.epoch == epoch_ && lead.attachment == number_;
  }

  void claim(node_number leader, const lead_part& invitation, std::vector<mailbox_claims> claimed);
  // Takes the leader's first seating, or a later one. False: the claims were refused, and the permit is a new one.
  [[nodiscard]] bool take_seat(holder_set told);
  void note_rank(std::uint64_t rank) noexcept;
  void end();

  void call(queue_port& to, call_message what);
  // Gives the batch to which publishes for this mailbox are appended. The node is seated.
  [[nodiscard]] publish_batch& batch_for(queue_port& to);
  void answer_late(const queue_port& to, std::vector<held_answer> answers);
  void add(limit_answered answered);
  // Sends all of these in one frame.
  void send_gathered();

  [[nodiscard]] const std::shared_ptr<delivery_lease>& permit() const noexcept { return permit_; }
  [[nodiscard]] bool is_permitted() const;
  // Asks the leader to renew the permit.
  void probe();
  void renew(std::int64_t end);

private:
  void make_permit();
  void end_permit_at(std::int64_t time);
  void wake_waiting();
  void send(lead_step step, traffic what);

  failover_transport& way_;
  const group_id group_;

  std::optional<node_number> leader_;  // nothing: it is detached
  std::uint64_t epoch_ = 0, number_ = 0;
  bool is_seated_ = false, is_probing_ = false;
  traffic gathered_;

  // These outlast a lead.
  holder_set seating_;
  std::shared_ptr<delivery_lease> permit_;
  std::map<caf::actor_id, connection_actor> waiting_;  // they hold deliveries back
};

}  // namespace posthorn::cluster

// Attaches this node's clients to the current leader of one group. It forwards their calls to the leader, and
// keeps their delivery lease (`permit`).
//
//   detached --claim--> claiming --attach--> attached         `claim` and `end` may come in any phase
//
// While detached, it drops calls, because the next claims report their outcome. While claiming, it queues
// them.
//
// Threads   the cluster's.
#pragma once

#include "broker/queues/clients/delivery_lease.hpp"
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
  [[nodiscard]] bool is_attached() const noexcept { return is_attached_; }
  [[nodiscard]] bool is_outdated(const lead_part& invitation) const noexcept {
    return invitation.epoch < epoch_;
  }
  [[nodiscard]] bool is_meant(node_number from, const lead_part& lead) const noexcept {
    return leader_ == from && lead.epoch == epoch_ && lead.attachment == number_;
  }

  void claim(node_number leader, const lead_part& invitation, std::vector<mailbox_claims> claimed);
  // Accepts the leader's first holder set, or a later one. Returns false if the claims were rejected, in
  // which case the delivery lease is replaced by a new one.
  [[nodiscard]] bool attach(holder_set told);
  void note_rank(std::uint64_t rank) noexcept;
  void end();

  void call(queue_port& to, call_message what);
  // Returns the batch to which publishes for this mailbox are appended. Requires `is_attached()`.
  [[nodiscard]] publish_batch& batch_for(queue_port& to);
  void answer_late(const queue_port& to, std::vector<held_answer> answers);
  void add(limit_answered answered);
  // Sends everything that the functions above have queued, in one frame.
  void send_gathered();

  [[nodiscard]] const std::shared_ptr<delivery_lease>& permit() const noexcept { return permit_; }
  [[nodiscard]] bool is_permitted() const;
  // Asks the leader to renew the delivery lease.
  void probe();
  void renew(std::int64_t end);

private:
  void make_permit();
  void end_permit_at(std::int64_t time);
  void wake_waiting();
  void watch_permit(bool is_missing);
  void send(lead_step step, traffic what);

  failover_transport& way_;
  const group_id group_;

  std::optional<node_number> leader_;  // nullopt while detached
  std::uint64_t epoch_ = 0, number_ = 0;
  bool is_attached_ = false, is_probing_ = false;
  traffic gathered_;
  std::int64_t sent_at_ = 0;
  std::optional<std::chrono::milliseconds> unpermitted_since_;

  // The following fields survive a leader change.
  holder_set holder_set_;
  std::shared_ptr<delivery_lease> permit_;
  std::map<caf::actor_id, connection_actor> waiting_;  // connections that hold deliveries back
};

}  // namespace posthorn::cluster

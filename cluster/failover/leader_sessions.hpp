// The leader side of failover, for one leadership of a group. It invites every node to attach, gathers their
// claims and opens the mailboxes with them. From then on it decides which nodes' clients may hold unacked
// messages.
//
//   gathering --open--> serving
//
// Threads   the cluster's.
#pragma once

#include "cluster/failover/intake.hpp"
#include "cluster/failover/leader_session.hpp"

#include <map>
#include <memory>
#include <optional>
#include <vector>

namespace posthorn::cluster {

class leader_sessions : public std::enable_shared_from_this<leader_sessions> {
public:
  leader_sessions(failover_transport& way, group_id group, std::uint64_t epoch);
  ~leader_sessions() { news_->close(); }

  // If the node was already attached, it loses its unacked messages.
  void invite(node_number node);
  // The node loses its unacked messages, but only when its delivery lease expires: a paused node has not
  // noticed that its session ended.
  void on_down(node_number node);
  // Call it after inviting all nodes that are up. The mailboxes are opened when these nodes have responded or
  // timed out.
  void await_claims();

  void on(node_number from, traffic& come);
  void on_refused(node_number node);
  void on_lease();
  void on_ended();

private:
  struct heard_news {
    node_number node{};
    std::uint64_t attachment = 0;
    news_message what;
  };
  struct gathering {
    std::map<node_number, holder_set> shown;
    std::map<node_number, std::vector<mailbox_claims>> claimed;
    std::uint64_t look_count;
  };

  [[nodiscard]] leader_session* find(node_number node, std::uint64_t attachment);
  void dismiss(node_number node);
  void on_claim(node_number from, leader_session& session, lead_part& claim);
  void retry_later();
  [[nodiscard]] bool awaits_claims() const;
  void open_if_ready();
  void open(const gathering& all);
  void on_news(std::vector<heard_news>& all);
  void send_holder_set();
  void send_gathered();

  failover_transport& way_;
  const group_id group_;
  const std::uint64_t epoch_, look_count_max_;
  const std::shared_ptr<intake<heard_news>> news_;

  std::map<node_number, leader_session> sessions_;
  std::uint64_t last_attachment_ = 0;
  bool is_retry_due_ = false;
  std::optional<gathering> gathering_ = gathering{};
  holder_set holder_set_;  // has no entries while claims are gathered
};

}  // namespace posthorn::cluster

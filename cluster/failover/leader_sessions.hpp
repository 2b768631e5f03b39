// The leader's side of one lead. It invites every node, gathers their claims, opens the mailboxes with them, and from then on
// decides whose clients may hold messages.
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

  // A node that was attached loses what it holds.
  void invite(node_number node);
  // The same, when its permit is over: a node that stands still has not seen its session end.
  void on_down(node_number node);
  // The nodes that are up have been invited: the lead is opened when they have answered, or their time is over.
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
  void on_claim(node_number from, leader_session& guest, lead_part& claim);
  void retry_later();
  void open_if_ready();
  void open(const gathering& all);
  void on_news(std::vector<heard_news>& all);
  void tell_seating();
  void send_gathered();

  failover_transport& way_;
  const group_id group_;
  const std::uint64_t epoch_;
  const std::shared_ptr<intake<heard_news>> news_;

  std::map<node_number, leader_session> guests_;
  std::uint64_t last_attachment_ = 0;
  bool is_retry_due_ = false;
  std::optional<gathering> gathering_ = gathering{};
  holder_set seating_;  // has no seats while claims are gathered
};

}  // namespace posthorn::cluster

// The leader side of one node's attachment. A single proxy connection represents all clients of that node to
// the mailboxes.
//
// Limits    news for the clients is queued here while there is no lease. The credit of consumers and the
//           pending requests bound it.
// Threads   the cluster's.
#pragma once

#include "cluster/failover/failover_transport.hpp"
#include "cluster/queues/call_translation.hpp"

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace posthorn::cluster {

class leader_session {
public:
  // Invites the node to attach. `hear` receives the mailboxes' messages for its clients, on the mailboxes'
  // threads.
  leader_session(failover_transport& way, node_number node, lead_part invitation,
                 std::function<void(news_message)> hear);
  ~leader_session();
  leader_session(const leader_session&) = delete;
  leader_session& operator=(const leader_session&) = delete;

  [[nodiscard]] std::uint64_t number() const noexcept { return head_.attachment; }

  // --- to the mailboxes ---
  // Records the node's clock time, which each of its frames contains.
  void note_time(std::int64_t shown);
  [[nodiscard]] claims::holder receive(mailbox_claims::holder claimed, bool keeps_messages, claims& of_queue);
  // Records the mailbox of the claimed holders, and returns its port. If there is no such port, cancels them.
  std::shared_ptr<queue_port> enter(const mailbox_claims& claimed);
  // Forwards claims that arrived after the mailboxes were opened. Such claims restore no unacked messages.
  void take_late(const std::vector<mailbox_claims>& claimed);
  void take(traffic& calls);
  // Calls to a durable actor are queued for a few seconds while its kind is not running on this node yet.
  [[nodiscard]] bool has_early_calls() const noexcept { return !early_.empty(); }
  void retry_early_calls();
  // Requeues all unacked messages of the node's clients.
  void release_all();

  // --- to the node ---
  void tell(client_news news);
  void tell(const holder_set& holder_nodes) { unsent_holder_set_ = holder_nodes; }
  // Sends what `tell` has queued. Without a lease, sends only the publisher confirms and rejections.
  void send_gathered();
  void send_end();
  // The node's process seems to have exited. Unless it is heard from again, it gets no new delivery lease,
  // and is given up when its last one expires.
  void on_refused();
  [[nodiscard]] bool is_given_up() const;
  [[nodiscard]] std::chrono::milliseconds permit_end() const noexcept { return permit_end_; }

private:
  struct early_calls {
    std::chrono::milliseconds until{0};
    std::vector<queue_call> calls;
  };

  void take(queue_call& call);
  void pass_on(queue_call& call, const std::shared_ptr<queue_port>& queue);

  failover_transport& way_;
  const node_number node_;
  const lead_part head_;
  const connection_id id_;
  const connection_actor remote_client_;

  std::map<std::string, early_calls> early_;  // by the names of their actors
  limit_copies limits_;
  std::map<consumer_id, std::weak_ptr<queue_port>> holders_;
  // The other node's clock read at least `its_time_` when this node's clock read `own_time_`.
  std::int64_t its_time_ = 0;
  std::chrono::milliseconds own_time_{0};

  std::vector<settlement> settlements_;
  std::vector<traffic_item> news_;
  std::optional<holder_set> unsent_holder_set_;
  bool is_probed_ = false, is_refused_ = false;
  std::chrono::milliseconds permit_end_{0};
};

}  // namespace posthorn::cluster

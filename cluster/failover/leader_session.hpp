// One attachment of a node, as the leader sees it. One stand-in speaks to the mailboxes for all clients of that node.
//
// Limits    news wait here while there is no lease; the credit of consumers and the open requests bound them.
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
  // Invites the node. `hear` gets the news of the mailboxes, on their threads.
  leader_session(failover_transport& way, node_number node, lead_part invitation,
                 std::function<void(news_message)> hear);
  ~leader_session();
  leader_session(const leader_session&) = delete;
  leader_session& operator=(const leader_session&) = delete;

  [[nodiscard]] std::uint64_t number() const noexcept { return head_.attachment; }

  // --- to the mailboxes ---
  // Notes the node's clock, which each of its frames shows.
  void note_time(std::int64_t shown);
  [[nodiscard]] claims::holder receive(mailbox_claims::holder claimed, bool keeps_messages);
  // Remembers where the holders are, and gives that port. If there is none, they are cancelled.
  std::shared_ptr<queue_port> enter(const mailbox_claims& claimed);
  // Passes on claims that came after the lead was opened: nobody holds anything by them.
  void take_late(const std::vector<mailbox_claims>& claimed);
  void take(traffic& calls);
  // Calls to a durable actor wait for some seconds while its kind does not work here yet.
  [[nodiscard]] bool has_early_calls() const noexcept { return !early_.empty(); }
  void retry_early_calls();
  // All that the node's clients hold goes back.
  void release_all();

  // --- to the node ---
  void tell(client_news news);
  void tell(const holder_set& seated) { untold_seating_ = seated; }
  // Sends what was told; without a lease, only the settlements.
  void send_gathered();
  void send_end();
  // The node's process seems to be gone. Unless it is heard again, it gets no new permit, and is given up when the last has ended.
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
  const connection_actor stand_in_;

  std::map<std::string, early_calls> early_;  // by the names of their actors
  limit_copies limits_;
  std::map<consumer_id, std::weak_ptr<queue_port>> holders_;
  // The node's clock showed at least the first when this one's showed the second.
  std::int64_t its_time_ = 0;
  std::chrono::milliseconds own_time_{0};

  std::vector<settlement> settlements_;
  std::vector<traffic_item> news_;
  std::optional<holder_set> untold_seating_;
  bool is_probed_ = false, is_refused_ = false;
  std::chrono::milliseconds permit_end_{0};
};

}  // namespace posthorn::cluster

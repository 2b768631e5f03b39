// This node's *holders* on the mailboxes of one group: its consumers and the channels that fetch messages,
// with everything that a new leader needs to resume them. For auto-ack holders, this class sends the ack when
// a delivery passes through. A *final answer* is an ack or a rejection that does not requeue.
//
// Limits    a holder is forgotten when it has no consumer, no unacked message and no pending request. Its
//           final answers are forgotten when they are committed.
// Threads   the cluster's.
#pragma once

#include "cluster/failover/attachment.hpp"
#include "cluster/failover/tracked_deliveries.hpp"
#include "cluster/queues/remote_holders.hpp"

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

namespace posthorn::cluster {

class group_holders {
public:
  using port_ptr = std::shared_ptr<queue_port>;

  group_holders(failover_transport& way, attachment& lead) : way_{way}, lead_{lead} {}

  [[nodiscard]] bool empty() const noexcept { return holders_.empty(); }

  // --- from clients ---
  // Records a request, and changes it to manual acknowledgement. Call `on_reply` once for each request.
  void on_request(const port_ptr& to, call_message& request);
  // Returns true if the request is for a holder whose channel has been closed since.
  [[nodiscard]] bool is_orphan(const call_message& request) const;
  void answer(const port_ptr& to, answer_held message);
  void release(const port_ptr& to, release_holders message);
  // Returns true if a final answer that the client has sent since the last call may have had no effect.
  [[nodiscard]] bool take_doubt(const connection_actor& of);
  // The mailbox has lost track of which consumers hold its messages. Marks the acks of its clients as in
  // doubt, except those of `told`.
  void put_in_doubt(mailbox_id queue, const connection_actor& told);

  // --- from mailboxes ---
  void on_reply(const call_message& request, const reply& told, std::uint64_t rank);
  void on(deliver& message);
  void on(const consumer_cancelled& message);
  // Called when the only replica is down: cancels the consumers and forgets their unacked messages.
  void lose_all();
  void end_those_of_removed_queues();

  // --- final answers ---
  [[nodiscard]] bool keeps_answers() const noexcept { return !answered_.empty(); }
  // Asks the mailboxes to reply when the final answers sent so far are committed.
  void ask_for_commits(const std::function<request_token()>& next_token);
  void on_committed(request_token token);

  // --- a new attachment ---
  [[nodiscard]] std::vector<mailbox_claims> make_claims();
  void on_claims_refused();

private:
  struct holder {
    port_ptr queue;
    consume as;  // contains the remaining credit
    bool consumes = false;
    unsigned request_count = 0;  // its pending consume or fetch requests
    std::uint64_t rank = 0;
    std::optional<std::uint64_t> next_offset{};  // set only for a stream consumer
    tracked_deliveries messages{};
  };
  struct client {
    std::set<consumer_id> holders;
    bool has_answered = false, is_in_doubt = false;
  };
  struct answered_mailbox {
    port_ptr queue;
    kept_answers answers;
  };

  [[nodiscard]] holder* find(consumer_id id);
  holder& enter(const port_ptr& to, const consume& as);
  void share(holder& one, const std::shared_ptr<channel_limit>& limit);
  void pass_on(const credit_report& report);
  void end_consumer(consumer_id id);
  void return_waiting(consumer_id id);
  void release_if_idle(consumer_id id);
  void on_gone(caf::actor_id id);
  [[nodiscard]] mailbox_claims::holder claim_of(const holder& one) const;

  failover_transport& way_;
  attachment& lead_;
  std::map<consumer_id, holder> holders_;
  std::map<caf::actor_id, client> clients_;  // each stays until its actor ends
  remote_holders limited_;                   // the holders whose channel has a prefetch limit
  std::map<mailbox_id, answered_mailbox> answered_;
  std::map<request_token, mailbox_id> asked_;
};

}  // namespace posthorn::cluster

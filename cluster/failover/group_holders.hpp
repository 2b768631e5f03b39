// The consumers and fetching channels that this node has at the mailboxes of one group, with all that a new leader needs to go
// on with them. Those that do not acknowledge are answered for here, when their deliveries pass.
//
// Limits    a holder is forgotten when it neither consumes, holds nor asks; its final answers when they are committed.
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
  // Notes a request, and makes it one that acknowledges. `on_reply` follows once for each.
  void on_request(const port_ptr& to, call_message& request);
  // The request is for a holder whose channel is closed by now.
  [[nodiscard]] bool is_orphan(const call_message& request) const;
  void answer(const port_ptr& to, answer_held message);
  void release(const port_ptr& to, release_holders message);
  // True: a final answer that the client has given since the last call may not count.
  [[nodiscard]] bool take_doubt(const connection_actor& of);
  // The mailbox has forgotten who held its messages. This puts the answers of its clients in doubt, except those of `told`.
  void put_in_doubt(mailbox_id queue, const connection_actor& told);

  // --- from mailboxes ---
  void on_reply(const call_message& request, const reply& told, std::uint64_t rank);
  void on(deliver& message);
  void on(const consumer_cancelled& message);
  // The only replica is down: consumers are cancelled, and nothing is held any more.
  void lose_all();
  void end_those_of_removed_queues();

  // --- final answers ---
  [[nodiscard]] bool keeps_answers() const noexcept { return !answered_.empty(); }
  // Asks the mailboxes to reply when the answers so far are committed.
  void ask_for_commits(const std::function<request_token()>& next_token);
  void on_committed(request_token token);

  // --- a new attachment ---
  [[nodiscard]] std::vector<mailbox_claims> make_claims();
  void on_claims_refused();

private:
  struct holder {
    port_ptr queue;
    consume as;  // has the credit that is left
    bool consumes = false;
    unsigned request_count = 0;  // so many of its requests to consume or fetch are open
    std::uint64_t rank = 0;
    std::optional<std::uint64_t> next_offset{};  // only the reader of a stream has one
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
  void end_consumer(consumer_id id);
  void return_waiting(consumer_id id);
  void release_if_idle(consumer_id id);
  void on_gone(caf::actor_id id);
  [[nodiscard]] mailbox_claims::holder claim_of(const holder& one) const;

  failover_transport& way_;
  attachment& lead_;
  std::map<consumer_id, holder> holders_;
  std::map<caf::actor_id, client> clients_;  // each stays until its actor ends
  remote_holders limited_;                   // knows the holders whose channel has a limit
  std::map<mailbox_id, answered_mailbox> answered_;
  std::map<request_token, mailbox_id> asked_;
};

}  // namespace posthorn::cluster

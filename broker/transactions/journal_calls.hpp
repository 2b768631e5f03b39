// Sends the requests of a commit to other journals, and says what this node knows about them.
//
// Threads   any.
#pragma once

#include "broker/node_context.hpp"
#include "broker/transactions/commit_messages.hpp"

#include <functional>
#include <memory>
#include <string>

namespace posthorn::two_phase_commit {

using request_ptr = std::shared_ptr<commit_request>;  // A request is not changed after it was sent.
using reply_handler = std::function<void(const commit_reply&)>;

// Returns a request that only names its transaction.
[[nodiscard]] request_ptr bare_request(commit_step step, const transaction_id& id);

// Sends the request once. The errors are those of `leader_calls::call`.
void call_journal(node_context& node, journal_key to, const request_ptr& request,
                  std::function<void(result<commit_reply>)> then);

// Returns true if the journal's group or node is not in the cluster any more.
[[nodiscard]] bool is_journal_lost(const node_context& node, journal_key which);
// Returns true if its node, or half of its replicas, are known to be down.
[[nodiscard]] bool is_journal_down(const node_context& node, journal_key which);
[[nodiscard]] bool is_journal_splitting(const node_context& node, journal_key which);
[[nodiscard]] std::string describe_journal(const node_context& node, journal_key which);

}  // namespace posthorn::two_phase_commit

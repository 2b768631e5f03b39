// Commits the transactions of this node's clients, and serves those of all nodes in the journals that this node
// writes. docs/broker/transactions.md describes the protocol.
//
// Threads   any.
// Limits    4,096 commits of this node's clients run at a time, and further ones wait.
#pragma once

#include "base/result.hpp"
#include "broker/interfaces/transactions.hpp"

#include <memory>
#include <vector>

namespace posthorn {

struct node_context;
struct problem;

class transaction_manager : public transaction_service {
public:
  // Reads the records of the node's own journal. Call it before any mailbox opens.
  [[nodiscard]] static result<std::unique_ptr<transaction_manager>> open(node_context& node);

  // Call it when the node's actors run.
  virtual void start() = 0;
  // After this call, no transaction makes progress and no callback is called. The next start finishes them.
  virtual void stop() = 0;
};

// Appends a problem for the transactions that have waited too long, one for each journal that they wait for.
void find_stuck_transactions(const node_context& node, std::vector<problem>& out);

}  // namespace posthorn

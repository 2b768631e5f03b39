// Atomic transactions over queues, streams and durable actors. broker/transactions/ implements this interface.
//
// Threads   any thread may call any function. A callback runs once, on any thread, possibly before the call returns.
#pragma once

#include "broker/messages.hpp"
#include "mailbox/queue/transaction_records.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace posthorn {

class journal;
struct transaction_hold;

// A queue appears at most once among the targets, and at most once among the sources. The caller converts the
// messages for a subscription, and names the mailbox of its actor.
struct transaction_work {
  struct target {
    queue_ptr queue;
    std::vector<envelope_ptr> messages;
  };
  struct source {
    queue_ptr queue;
    std::vector<held_answer> answers;  // Only those that remove their messages.
  };
  std::string vhost;
  std::vector<target> targets;
  std::vector<source> sources;
  // Returns true once no client waits for the outcome. A blocked commit then ends. It may be null.
  std::function<bool()> is_abandoned{};
};

struct commit_result {
  transaction_outcome is{};
  std::optional<refusal> why{};  // `commit` sets it unless the transaction is committed.
};

class transaction_service {
public:
  transaction_service() = default;
  virtual ~transaction_service() = default;
  transaction_service(const transaction_service&) = delete;
  transaction_service& operator=(const transaction_service&) = delete;

  // Returns false if the target cannot take part. The caller then publishes to it after the commit.
  [[nodiscard]] virtual bool takes(const queue_definition& target) const = 0;
  virtual void commit(transaction_work work, std::function<void(commit_result)> then) = 0;

  // The holds that a queue must claim when it opens or is rebuilt.
  [[nodiscard]] virtual std::vector<std::shared_ptr<transaction_hold>> holds_of(const journal& of,
                                                                                mailbox_id queue) = 0;
  // Reads the records of a group that this node now leads. Call it before any of its mailboxes opens.
  virtual void on_lead(std::shared_ptr<journal> lead) = 0;
  virtual void on_lead_ended(group_id group) = 0;

  // The decisions and prepared parts in this node's journals. The parts name their queues, without the answers.
  [[nodiscard]] virtual std::vector<transaction_record> unfinished() const = 0;
  // Asks the coordinator of an unfinished transaction, which aborts it unless it is committed. The outcome is
  // `unknown` if this node has no record of it, or if the coordinator does not reply.
  virtual void resolve(transaction_id id, std::function<void(transaction_outcome)> then) = 0;

  // The node's own journal stops coordinating new transactions, because its decisions leave the cluster with it.
  // `then` gets false if the earlier ones are still unfinished after a few seconds.
  virtual void begin_leaving(std::function<void(bool)> then) = 0;
  virtual void cancel_leaving() = 0;
};

}  // namespace posthorn

// The operator commands for recovering queues (docs/operating/recovery.md).
//
// Threads   the cluster thread, which also runs the callbacks.
#pragma once

#include "mailbox/message/envelope.hpp"
#include "mailbox/queue/sequence_set.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace posthorn::cluster {

struct recovered_queue {
  group_id group{};
  std::optional<std::uint64_t> messages{};  // nullopt while they are still being copied
};

// The committed messages in a node's replicas. They are all that remains of the log entries up to `indices`.
struct held_messages {
  std::map<group_id, std::uint64_t> indices{};
  std::map<mailbox_id, sequence_set> sequences{};
};

class recovery_commands {
public:
  template <class Value>
  using outcome = std::function<void(const result<Value>&)>;

  recovery_commands() = default;
  virtual ~recovery_commands() = default;
  recovery_commands(const recovery_commands&) = delete;
  recovery_commands& operator=(const recovery_commands&) = delete;

  // Recovers the queue from this node's replica. `done` is called when its new group has a leader, or after
  // some seconds.
  virtual void recover(const std::string& vhost, const std::string& name,
                       const outcome<recovered_queue>& done) = 0;
  virtual void list_held(const outcome<held_messages>& done) = 0;
  // Sends the messages unchanged to a replicated queue. `done` is called when they are durable in this node's
  // outbox.
  virtual void bring_in(const std::string& vhost, const std::string& name,
                        const std::vector<envelope_ptr>& messages, const outcome<void>& done) = 0;
};

}  // namespace posthorn::cluster

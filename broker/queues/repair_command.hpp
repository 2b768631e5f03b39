// The orders that an operator gives to the actor of a mailbox. An order that changes something is answered when the change
// is durable.
#pragma once

#include "broker/queues/queue_port.hpp"
#include "mailbox/queue/recovered_mailbox.hpp"
#include "mailbox/queue/seen_message.hpp"
#include "mailbox/queue/trash_entry.hpp"

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <variant>
#include <vector>

namespace posthorn {

// Is answered with a page of messages, and changes nothing.
struct look_into {
  sequence from{};
  std::size_t count_max = 1;
};

// Messages leave the mailbox, and their copies reach their targets in the same transaction. A message that does not wait any
// more is skipped.
struct take_messages {
  struct pick {
    sequence at{};
    envelope_ptr copy{};  // null: the message goes nowhere
    std::vector<std::shared_ptr<queue_port>> targets{};
  };
  std::vector<pick> picks;            // in order, from one page
  std::optional<trash_entry> into{};  // nothing: the messages are erased
};

// All messages that wait leave the mailbox.
struct take_all_messages {
  std::optional<trash_entry> into{};  // nothing: they are erased
};

// Is answered when the store knows all that has happened in the mailbox so far.
struct write_through {
  bool with_transient = false;  // it gets the ready messages that need not survive, too
};

// The messages of an entry of the bin are ready again. `counted` is what the store had of them after a `write_through`.
struct restore_binned {
  trash_entry entry;
  recovered_mailbox counted;
};
struct erase_binned {
  trash_entry entry;
};

struct repair_outcome {
  message_page page{};
  // So many messages left the mailbox or came back, with so many bytes of bodies.
  std::uint64_t count = 0, size = 0;
};

struct repair_command {
  using command =
      std::variant<look_into, take_messages, take_all_messages, write_through, restore_binned, erase_binned>;

  command what;
  std::function<void(result<repair_outcome>)> answer;  // called once, on any thread
};

inline void post_repair(queue_port& to, repair_command::command what,
                        std::function<void(result<repair_outcome>)> answer) {
  to.post(repair{std::make_shared<repair_command>(repair_command{std::move(what), std::move(answer)})});
}

using repair_order [[deprecated("use repair_command")]] = repair_command;

}  // namespace posthorn

// The commands that an operator sends to the actor of a mailbox. A command that changes something gets its
// reply when the change is durable.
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

// Returns a page of messages, and changes nothing.
struct look_into {
  sequence from{};
  std::size_t count_max = 1;
};

// Removes messages from the mailbox, and adds their copies to the targets in the same transaction. A message
// that is no longer ready or delayed is skipped.
struct take_messages {
  struct pick {
    sequence at{};
    envelope_ptr copy{};  // null if the message is not copied
    std::vector<std::shared_ptr<queue_port>> targets{};
  };
  std::vector<pick> picks;            // in order, from one page
  std::optional<trash_entry> into{};  // the trash entry; nullopt erases the messages
};

// Removes all ready and delayed messages from the mailbox.
struct take_all_messages {
  std::optional<trash_entry> into{};  // the trash entry; nullopt erases the messages
};

// Replies when all changes to the mailbox so far are in the store.
struct write_through {
  bool with_transient = false;  // also writes the transient messages that are ready
};

// Makes the messages of a trash entry ready again. `counted` is what the store contained of them after a
// `write_through`.
struct restore_binned {
  trash_entry entry;
  recovered_mailbox counted;
};
struct erase_binned {
  trash_entry entry;
};

struct repair_outcome {
  message_page page{};
  // The number of messages that were removed or restored, and the bytes of their bodies.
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

}  // namespace posthorn

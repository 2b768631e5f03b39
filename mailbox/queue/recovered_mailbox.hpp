// The content of a mailbox in the store when its actor starts: counted, and not read into memory.
#pragma once

#include "mailbox/message/envelope.hpp"
#include "mailbox/message/ids.hpp"
#include "mailbox/queue/past_deliveries.hpp"
#include "mailbox/queue/sequence_set.hpp"
#include "mailbox/queue/stream_segments.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

namespace posthorn {

struct recovered_keys;

// The bytes of a message's properties. Without any, it still has their flags.
[[nodiscard]] std::size_t size_of_properties(const envelope& message) noexcept;

// The messages of one priority.
struct recovered_level {
  std::uint64_t count = 0;
  std::uint64_t size = 0;  // bytes of all bodies
  sequence first{}, last{};
  std::uint64_t properties_size = 0;  // bytes of all properties with their flags
};

// When the actor around the mailbox was started again, and not the node, there may be messages among them that need not
// survive, in a mailbox that is not durable, too.
struct recovered_mailbox {
  std::uint64_t count = 0;
  std::uint64_t size = 0;  // bytes of all bodies
  sequence first{}, last{};
  // The last sequence that was ever used, as far as the store knows: what it still has to erase counts, too.
  sequence used{};
  bool expires = false;  // some of them have a time at which they expire
  // Messages whose properties have a priority, by that priority; the others are the rest. Only a mailbox with levels needs
  // them, and it needs all of them.
  std::map<std::uint8_t, recovered_level> priorities{};
  // Only a stream has these: the steps into which its messages can be cut.
  std::shared_ptr<stream_segments> segments{};
  // Only a queue that takes no message twice has these: mailbox/queue/deduplication.hpp.
  std::shared_ptr<recovered_keys> keys{};
  // Null: nobody knows, and each of them may have been delivered.
  std::shared_ptr<const past_deliveries> deliveries{};
  std::uint64_t properties_size = 0;  // bytes of all properties with their flags
  sequence_set binned{};              // messages that lie in the bin, and are not counted here
  // Only a replicated mailbox has these, by their keys: see `mailbox_record`.
  std::map<std::string, std::string> records{};

  // Other actors may still store messages under these sequences, and the mailbox then gets them through `arrive`.
  // The ranges are in order. Only a mailbox that is rebuilt while the node runs has any.
  std::vector<sequence_range> awaited{};

  // The start has not looked at its messages, so none is counted: persist/store/unread_mailbox.hpp.
  bool is_unread = false;

  // Adds the next message, in order, to all of the above but `used`.
  void count_message(sequence at, const envelope& message, std::int64_t expires_at);
};

}  // namespace posthorn

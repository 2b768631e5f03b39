// A moved message is a copy of the original, with the operator's changes and two more headers:
//
//   x-posthorn-moves   l   how often it was moved
//   x-posthorn-move    S   "MOVE:PLACE", the id of its last move and its position before that move
//
// Threads   pure functions.
#pragma once

#include "mailbox/message/envelope.hpp"
#include "mailbox/queue/trash_entry.hpp"
#include "management/views/repair_view.hpp"

#include <optional>
#include <string_view>

namespace posthorn {

struct move_mark {
  trash_id move{};
  sequence place{};  // 0 if the move sent it to several queues, and cannot be undone for it
};

// Returns nullopt if the message was never moved, or a client published it with the headers of a moved one.
[[nodiscard]] std::optional<move_mark> move_mark_of(const envelope& message);

struct copy_order {
  std::string_view exchange, routing_key;
  move_mark mark;
  const http::message_changes& changes;
  // A Cap'n Proto body as JSON, or empty. Changes are applied to this JSON. The copy then has a JSON body,
  // which actors accept too.
  std::string_view printed{};
};
// The copy keeps its dead-letter history, and its failure count is reset. Fails with `refused` if the changes
// cannot be applied to this message.
[[nodiscard]] result<envelope_ptr> make_moved_copy(const envelope& original, const copy_order& order);

}  // namespace posthorn

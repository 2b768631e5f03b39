// A message that an operator moves is a copy of the original, with the operator's changes and two headers more:
//
//   x-posthorn-moves   l   how often it was moved
//   x-posthorn-move    S   "MOVE:PLACE", the id of its last move and the place where that found it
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
  sequence place{};  // 0: the move sent it to several queues, and cannot take it back
};

// Nothing: the message was never moved, or a client has published it with the headers of one that was.
[[nodiscard]] std::optional<move_mark> move_mark_of(const envelope& message);

struct copy_order {
  std::string_view exchange, routing_key;
  move_mark mark;
  const http::message_changes& changes;
  // A body of Cap'n Proto as JSON, or empty. Changes are made to that, and the copy is JSON then, which actors take as well.
  std::string_view printed{};
};
// The copy keeps its history of deaths, and its failures count anew. `refused`: the changes do not fit this message.
[[nodiscard]] result<envelope_ptr> make_moved_copy(const envelope& original, const copy_order& order);

}  // namespace posthorn

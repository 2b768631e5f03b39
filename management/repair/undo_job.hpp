// An undo restores the messages of a trash entry to their queue.
//
//   emptied   they become ready again at their old positions, in one small commit
//   moved     each copy that still waits is erased, and its original is appended to the queue in the
//             same transaction
//   deleted   the queue is declared again, receives the messages page by page, and is bound again
//
// The entry is erased last, so that an interrupted undo can be repeated.
//
// Threads   a background job's.
#pragma once

#include "management/repair/move_progress.hpp"
#include "management/repair/queue_handle.hpp"

namespace posthorn {

[[nodiscard]] result<void> undo_entry(const vhost_handle& vhost, trash_id id, move_progress& progress);

}  // namespace posthorn

// An undo brings the messages of an entry of the bin back into their queue.
//
//   emptied   they are ready again where they stood, by one small commit
//   moved     each copy that still waits is erased, and its original comes to the end of the queue in the same transaction
//   deleted   the queue is declared anew, gets the messages page by page, and is bound again
//
// The entry goes last, so that an undo that was cut off can be ordered again.
//
// Threads   an errand's.
#pragma once

#include "management/repair/move_progress.hpp"
#include "management/repair/queue_handle.hpp"

namespace posthorn {

[[nodiscard]] result<void> undo_entry(const vhost_handle& vhost, trash_id id, move_progress& progress);

}  // namespace posthorn

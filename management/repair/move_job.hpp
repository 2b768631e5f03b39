// A move takes messages out of a queue, page by page. The errand filters, changes and routes them; the queue's actor writes
// the copies of a page and takes its originals out in one transaction, so that a move may end at any moment.
//
// Threads   an errand's.
#pragma once

#include "management/repair/move_progress.hpp"
#include "management/repair/queue_handle.hpp"
#include "management/views/repair_view.hpp"

namespace posthorn {

// Says what `carry_out_move` would do now, and does nothing.
[[nodiscard]] result<http::move_plan> plan_move(const queue_handle& source, const http::move_order& order);
[[nodiscard]] result<void> carry_out_move(const queue_handle& source, const http::move_order& order,
                                          move_progress& progress);

}  // namespace posthorn

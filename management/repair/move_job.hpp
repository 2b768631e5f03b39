// A move takes messages out of a queue, page by page. The background job filters, edits and routes them. The
// queue's actor writes the copies of a page and removes the originals in one transaction, so a move can
// safely end at any moment.
//
// Threads   a background job's.
#pragma once

#include "management/repair/move_progress.hpp"
#include "management/repair/queue_handle.hpp"
#include "management/views/repair_view.hpp"

namespace posthorn {

// A dry run: reports what `carry_out_move` would do now.
[[nodiscard]] result<http::move_plan> plan_move(const queue_handle& source, const http::move_order& order);
[[nodiscard]] result<void> carry_out_move(const queue_handle& source, const http::move_order& order,
                                          move_progress& progress);

// The same for all of `order.actors`. An error with one actor does not stop the move; the first is reported.
[[nodiscard]] http::move_plan plan_move_of_actors(const vhost_handle& vhost, const http::move_order& order);
[[nodiscard]] result<void> carry_out_move_of_actors(const vhost_handle& vhost, const http::move_order& order,
                                                    move_progress& progress);

}  // namespace posthorn

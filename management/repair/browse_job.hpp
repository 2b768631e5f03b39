// Browses the current messages of a queue for an operator. No message is delivered, marked or counted.
//
// Threads   a background job's; `summary_of` on any.
#pragma once

#include "management/repair/queue_handle.hpp"
#include "management/views/repair_view.hpp"

#include <cstddef>
#include <cstdint>

namespace posthorn {

[[nodiscard]] http::message_summary summary_of(const seen_message& seen, const node_context& node,
                                               std::size_t body_max = SIZE_MAX);

[[nodiscard]] result<http::found_messages> find_messages(const queue_handle& queue,
                                                         const http::message_choice& which,
                                                         std::size_t body_max);
[[nodiscard]] result<http::death_census> count_deaths_in(const queue_handle& queue);

}  // namespace posthorn

// The queues, the exchange and the bindings of a load: made before it, and removed after it.
//
// Threads   pure functions over a connection of the caller's.
#pragma once

#include "base/result.hpp"
#include "cli/bench/load.hpp"
#include "client/amqp_client.hpp"

#include <span>
#include <string>
#include <string_view>

namespace posthorn {

// The table of arguments that queues are declared with, without its length. Empty `type`: no argument.
[[nodiscard]] std::string queue_arguments_of(std::string_view type, std::span<const std::string> others = {});
// A durable queue.
[[nodiscard]] amqp091::method::queue_declare durable_queue(std::string_view name, std::string_view arguments);

// Appends a random suffix, so that a run deletes only the queues that it has declared itself.
[[nodiscard]] std::string name_for_one_run(const std::string& name);

[[nodiscard]] result<void> make_topology(const load_options& options);
[[nodiscard]] result<void> remove_topology(const load_options& options, amqp_client& client);

}  // namespace posthorn

// Counts what a command would erase for good, and asks before it does.
//
// Threads   each call does its work on the calling thread.
#pragma once

#include "cli/command.hpp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>

namespace posthorn {

// Describes what would be erased, such as "100 messages of the queue 'orders'". It is empty if nothing would, also for an object
// that does not exist: the command itself reports that.
using loss = result<std::string>;

// Adds --yes, which sets `context.is_confirmed`.
void add_yes_flag(CLI::App& command, command_context& context);

// Succeeds if the command may go on. With --yes it counts nothing, so it also works on what cannot be counted.
[[nodiscard]] result<void> confirm_loss(const command_context& context, const std::function<loss()>& count);

struct named_object {
  std::string vhost, name;
};

enum class queue_erasure : std::uint8_t { purge, deletion, deletion_if_empty };
[[nodiscard]] loss loss_of_queue(const node_access& node, const named_object& queue, queue_erasure how);
// A topic has records, and an exchange of the type x-delayed-message has messages.
[[nodiscard]] loss loss_of_exchange(const node_access& node, const named_object& exchange, bool if_unused);
[[nodiscard]] loss loss_of_delayed(const node_access& node, const named_object& exchange);
[[nodiscard]] loss loss_of_topic(const node_access& node, const named_object& topic);
// A setting without a value returns to its default.
using topic_setting_changes = std::map<std::string, std::optional<std::string>>;
[[nodiscard]] loss loss_of_topic_settings(const node_access& node, const named_object& topic,
                                          const topic_setting_changes& settings);
[[nodiscard]] loss loss_of_consumer_group(const node_access& node, const named_object& group);
[[nodiscard]] loss loss_of_vhost(const node_access& node, const std::string& vhost);
// An empty id means all entries.
[[nodiscard]] loss loss_of_trash(const node_access& node, const std::string& id);
[[nodiscard]] loss loss_of_actors(const node_access& node, const std::string& prefix, bool with_traces);
// `plan` is the request for a dry run of a change of policies.
[[nodiscard]] loss loss_of_policies(const node_access& node, http_order plan,
                                    std::chrono::milliseconds timeout = std::chrono::seconds{30});
// The same for the answer to that request.
[[nodiscard]] std::string loss_in_plan(const boost::json::value& plan);

}  // namespace posthorn

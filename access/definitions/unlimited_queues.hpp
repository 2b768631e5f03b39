// The quorum queues that are exempt from the default delivery limit, because RabbitMQ 3.x had none.
//
// An argument would make the declarations of clients fail, and a policy would hide other policies. So one
// parameter of the virtual host lists their names. RabbitMQ rejects a file with an unknown parameter, so an
// export marks each queue with a field instead.
//
// Threads   pure functions.
#pragma once

#include "access/access_registry.hpp"

namespace posthorn {

inline constexpr std::string_view unlimited_queue_field = "posthorn_no_default_delivery_limit";

// `queue` is an entry of a definitions file.
[[nodiscard]] bool is_unlimited_queue(const boost::json::value& queue, bool is_from_rabbitmq_3);
// Adds the parameters for the file's queues to it, with a warning each, and returns their number.
std::size_t import_unlimited_queues(definitions& file, const std::optional<std::string>& vhost,
                                    const access_registry& now, import_report& report);
// Replaces the parameters by fields of the queues.
void export_unlimited_queues(definitions& all, const access_registry& now);

// Returns the rules that follow from a queue's arguments, its policies and its exemption.
[[nodiscard]] mailbox_rules queue_rules_in(const vhost_entry& vhost, std::string_view queue,
                                           const field_table& arguments);

}  // namespace posthorn

// The queues, exchanges and bindings of a file of definitions (access/definitions/definitions.hpp): how RabbitMQ writes them, and
// what is to be declared to have them.
//
//   exchanges   name, vhost, type, durable, auto_delete, internal, arguments
//   queues      name, vhost, durable, auto_delete, arguments, type
//   bindings    source, vhost, destination, destination_type, routing_key, arguments
//
// Exclusive queues are not exported, nor what leads to them, nor what every virtual host has by itself (the default
// exchange, amq.*).
//
// Names and arguments of AMQP are octets of many types, and JSON has neither. Where the readable fields do not say all (a name
// that is not UTF-8, a timestamp, a decimal), an entry has one more, of which other brokers take no notice:
//
//   posthorn_octets   {"name": OCTETS, "arguments": TABLE, …}: each field that is not said in full, in base64; arguments as
//                     AMQP encodes a table
//
// It counts as long as the readable field is what it was when both were written. Without it, whole numbers become 'l', others
// 'd', texts 'S'; that an argument was of another width makes no difference to whoever declares the queue again [amqp 2].
//
// Threads   plain functions.
#pragma once

#include "access/definitions/definitions.hpp"
#include "base/result.hpp"
#include "mailbox/message/field_table.hpp"
#include "mailbox/routing/topology.hpp"

#include <boost/json/object.hpp>

#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

namespace posthorn {

using topology_command = std::variant<declare_exchange, delete_exchange, declare_queue, bind, unbind>;

struct imported_topology {
  // By virtual host; of each exchanges, then queues, then bindings.
  std::map<std::string, std::vector<topology_command>> commands;
  import_report report;
};

// `vhost`: all is for this one, whatever the file says. What cannot be read is left out, and the report says where it stands
// ("queues[3] 'orders': …"); what a declaration may not be is found out when it is declared.
[[nodiscard]] imported_topology topology_of(const definitions& all,
                                            std::optional<std::string_view> vhost = std::nullopt);

// How a message calls what a command declares: "queue 'orders'". Only a binding has no name of its own.
[[nodiscard]] std::string described(const topology_command& command);

// The entries of the file that declare what is named here, by virtual host and as `described` says, in their sections: for
// access/definitions/unread_definitions.hpp.
[[nodiscard]] boost::json::object entries_of(const definitions& file, std::optional<std::string_view> vhost,
                                             const std::set<std::pair<std::string, std::string>>& declared);

// How an exchange or a binding is written. The default exchange has the name "".
[[nodiscard]] boost::json::object entry_of(const exchange_definition& exchange, std::string_view vhost);
[[nodiscard]] boost::json::object entry_of(const binding_definition& binding, std::string_view vhost);

// Adds what is in a virtual host.
void export_topology(const topology& from, definitions& to);

// Nothing: a name is longer than 255 octets, or a number does not fit.
[[nodiscard]] std::optional<field_table> table_of(const boost::json::object& fields);
[[nodiscard]] boost::json::object to_json(const field_table& table);

}  // namespace posthorn

// The arguments of a queue: which ones there are, what they may hold, and when two declarations mean the same.
// Texts as RabbitMQ has them; a mark such as [amqp 5] points to docs/reference/amqp.md.
#pragma once

#include "mailbox/message/field_table.hpp"
#include "mailbox/queue/mailbox.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

struct declare_queue;
struct refusal;

// Whether a new queue may have these arguments [amqp 3] [amqp 10]. An argument that promises something this version does
// not do is refused, rather than accepted and broken; an unknown one is ignored, as in RabbitMQ [amqp 2].
[[nodiscard]] std::optional<refusal> check_queue_arguments(const declare_queue& command,
                                                           const field_table& arguments,
                                                           std::string_view described);

// The rules of a queue, from arguments that were checked. An argument that is not valid counts as not there. A quorum queue
// has a delivery limit of 20, unless it says otherwise [amqp 49].
[[nodiscard]] mailbox_rules rules_of(const field_table& arguments);
// Takes the encoded arguments of a queue's definition.
[[nodiscard]] bool declares_stream(std::string_view arguments);
[[nodiscard]] stream_role stream_role_of(std::string_view arguments);

// The other way round: the arguments that declare a queue with these rules.
[[nodiscard]] field_table arguments_of(const mailbox_rules& rules);

// Whether a declaration of an existing queue asks for something else than it is [amqp 1] [amqp 2].
[[nodiscard]] std::optional<refusal> inequivalent_queue_arguments(const field_table& current,
                                                                  const field_table& received,
                                                                  std::string_view described);

// Says in words how the argument differs, if it does. Values are equal whatever their types, as they are to RabbitMQ:
// integers of any width, a timestamp and its seconds, text and octets [amqp 2].
[[nodiscard]] std::optional<std::string> inequivalent_argument(const field_table& current,
                                                               const field_table& received,
                                                               std::string_view name);

}  // namespace posthorn

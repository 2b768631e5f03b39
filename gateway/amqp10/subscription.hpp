// Topic subscriptions as Qpid JMS asks for them [amqp10 14]. Each is a queue with one binding. The names of the
// queues and the arguments of the bindings are stored, so they must stay the same in every release.
//
// Threads   pure functions.
#pragma once

#include "gateway/amqp10/terminus.hpp"

namespace posthorn::amqp10 {

// Adds the queue and the binding for the topic `plan.end.node`. `arguments` are those of the binding.
void plan_subscription(const attach_frame& attach, const terminus_context& context, field_table arguments,
                       terminus_plan& plan);

// Finds the durable subscription that an attach without a source names.
[[nodiscard]] std::optional<terminus> recover_subscription(const attach_frame& attach,
                                                           const terminus_context& context);

[[nodiscard]] bind subscription_binding(std::string queue, std::string exchange, std::string topic,
                                        const field_table& arguments = {});
// Returns true if the queue has a binding with the same exchange, key and selector.
[[nodiscard]] bool is_subscribed(const topology& now, const bind& wanted);

}  // namespace posthorn::amqp10

// Translates the arguments of rabbitmqadmin into those of `posthorn`. Both of its syntaxes are supported:
//
//   rabbitmqadmin -V shop declare queue name=orders durable=true
//   rabbitmqadmin -V shop queues declare --name orders --durable true
//
// Threads   pure functions.
#pragma once

#include <string>
#include <vector>

namespace posthorn {

[[nodiscard]] std::vector<std::string> arguments_of_admin(const std::vector<std::string>& arguments);

}  // namespace posthorn

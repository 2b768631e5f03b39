// posthorn migrate: moves a running RabbitMQ to Posthorn (docs/broker/migrating.md).
#pragma once

#include "cli/command.hpp"

namespace posthorn {

void add_migrate(CLI::App& app, command_context& context);

}  // namespace posthorn

// Settings that the process was given: by its environment and its command line.
#pragma once

#include "node/config/setting_faults.hpp"
#include "node/config/settings.hpp"

#include <map>
#include <string>
#include <utility>
#include <vector>

namespace posthorn {

// Each takes the settings of its source, and adds what is wrong with them to `wrong`.

// POSTHORN_AMQP_HEARTBEAT and the like.
void apply_environment(const std::map<std::string, std::string>& environment, effective_settings& effective,
                       setting_faults& wrong);
// The variables that RabbitMQ's image is given for its first user.
void apply_rabbitmq_environment(const std::map<std::string, std::string>& environment,
                                effective_settings& effective, setting_faults& wrong);
// Flags with their values.
void apply_command_line(const std::vector<std::pair<std::string, std::string>>& command_line,
                        effective_settings& effective, setting_faults& wrong);

}  // namespace posthorn

// A rabbitmq.conf, told in the settings of a node.
//
// Each key that people carry over has a row in one table: what it becomes, or why it becomes nothing. Values are read as
// RabbitMQ reads them: a # begins a comment anywhere, 'quotes' keep it, units are k, M, G (powers of 1024), kB, MB, GB.
//
// Threads   pure functions.
#pragma once

#include "base/result.hpp"

#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

struct imported_config {
  // This is a configuration file of posthornd. It holds the password of the first user, if there is one.
  std::string toml;
  struct left_out {
    std::size_t line;      // 0 if the key is not in rabbitmq.conf
    std::string key, why;  // a sentence without its end
  };
  std::vector<left_out> rest;
  std::size_t taken = 0;  // keys
  bool has_password = false;
};

// `refused`: it is no text, or written in the older format of Erlang terms.
// `advanced` is the content of advanced.config, of which only the LDAP queries are converted.
[[nodiscard]] result<imported_config> import_rabbitmq_config(std::string_view bytes,
                                                             const std::optional<std::string>& advanced = {});
// The same with an environment for $(NAME). `variable` returns null for a name that is not set.
using variable_lookup = std::function<const char*(const char*)>;
[[nodiscard]] result<imported_config> import_rabbitmq_config(std::string_view bytes,
                                                             const std::optional<std::string>& advanced,
                                                             const variable_lookup& variable);

// Whether that is what somebody has given as a configuration of ours.
[[nodiscard]] bool is_rabbitmq_config(std::string_view text);

// The setting that a key of RabbitMQ's has become: "amqp.listen"; empty: none.
[[nodiscard]] std::string_view name_for_rabbitmq_key(std::string_view key);

}  // namespace posthorn

// `posthorn workers run` and its node exchange these lines on the admin socket, after `admin_token::run_secret`.
//
// The command sends one line: a table [[workers.process]] in TOML's inline form. The processes run until it
// sends anything more, or closes the connection. The node sends lines, each of which begins with a `run_reply`.
#pragma once

#include <cstddef>

namespace posthorn {

inline constexpr std::size_t run_line_size_max = std::size_t{1} << 20;

// All but `output` end the connection.
enum class run_reply : char { output = '>', stopped = '.', refused = '!', node_stopped = '-' };

}  // namespace posthorn

// The state of the shovels and federation links that run on this node. gateway/links/ writes it.
//
// Threads   any.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace posthorn {

enum class link_kind : std::uint8_t { shovel, federated_exchange, federated_queue };

enum class link_state : std::uint8_t {
  starting,
  running,
  blocked,  // The destination has an alarm or is full.
  down,     // It has failed, and stays in this state while it reconnects.
};

struct link_end_report {
  std::string uri{};  // without credentials
  std::string protocol{}, vhost{};
  bool is_local = false;
  std::optional<std::string> queue{}, exchange{}, exchange_key{};
  std::optional<std::string> address{};  // of an AMQP 1.0 end
};

struct link_report {
  link_kind kind = link_kind::shovel;
  std::string vhost{};
  std::string name{};  // of the shovel or the upstream
  std::string id{};    // 16 hexadecimal digits, the same on every node
  std::string path{};  // In the supervision tree. Restarting that actor restarts the link.
  link_end_report source{}, destination{};

  link_state state = link_state::starting;
  std::int64_t since = 0;    // milliseconds since 1970
  std::string last_error{};  // It stays after the link has recovered.
  std::int64_t last_error_at = 0;
  bool is_exactly_once = false;

  std::uint64_t forwarded = 0, failures = 0;  // since the link started on this node
  double rate = 0;                            // messages per second
  std::uint64_t pending = 0;                  // Taken from the source, and not confirmed yet.
  std::optional<std::uint64_t> lag{};         // The pending messages, and those that are ready at the source.
  std::optional<std::uint64_t> remaining{};   // until `src-delete-after`
  std::uint64_t returned = 0;                 // Requeued at the source, since the link started on this node.
};

// Sorted by virtual host, kind, name and id.
struct link_reports {
  std::vector<link_report> all;
};

}  // namespace posthorn

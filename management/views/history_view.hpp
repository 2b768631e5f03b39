// The recorded load of this node, its queues and its kinds, as the management API reads it.
//
// Threads   called on the HTTP server's threads.
#pragma once

#include "mailbox/queue/load_series.hpp"

#include <cstdint>
#include <optional>
#include <string>

namespace posthorn::http {

enum class history_subject : std::uint8_t { queue, kind, node };

class history_view {
public:
  virtual ~history_view() = default;

  // The node's wall clock, in milliseconds since 1970; nullopt while the node starts.
  [[nodiscard]] virtual std::optional<std::int64_t> date() const = 0;
  // Returns nullopt if this node has recorded nothing under the name. Only a queue has a virtual host.
  [[nodiscard]] virtual std::optional<load_recording> find(history_subject of, const std::string& vhost,
                                                           const std::string& name) const = 0;
};

}  // namespace posthorn::http

// Messages that wait for their time in exchanges of the type x-delayed-message, as the management API shows and cancels them.
//
// Threads   plain values; the interface is called on the HTTP server's threads, several at a time.
#pragma once

#include "base/result.hpp"
#include "mailbox/routing/delayed.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace posthorn::http {

struct delayed_summary {
  delayed_id id;
  std::string routing_key, message_id;
  std::uint64_t size = 0;  // bytes of its body
};

// The functions never wait. Each answers once, on any thread, or at once.
class delayed_view {
public:
  virtual ~delayed_view() = default;

  virtual void list_delayed(const std::string& vhost, const std::string& exchange, const delayed_id& from,
                            std::size_t count_max,
                            std::function<void(result<std::vector<delayed_summary>>)> answer) = 0;
  // Cancels this message, or all, and answers with their number.
  virtual void cancel_delayed(const std::string& vhost, const std::string& exchange,
                              const std::optional<delayed_id>& which,
                              std::function<void(result<std::uint64_t>)> answer) = 0;
};

}  // namespace posthorn::http

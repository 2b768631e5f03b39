// The audit log records who made which request, from where, and its result.
//
// Threads   plain values.
#pragma once

#include "net/http/message.hpp"

#include <string>
#include <string_view>

namespace posthorn::http {

// Each string is one line of bounded length, and contains no password and no message.
struct audit_entry {
  std::string user, from;
  std::string order;    // "DELETE /api/queues/%2F/orders?if-empty=true"
  std::string details;  // {"tags":"administrator","password":"(not shown)"}, or empty
  unsigned status = 0;

  [[nodiscard]] std::string sentence() const;
};

// Describes a request that has no response yet. `user` is the name that the client gave, authenticated or
// not.
[[nodiscard]] audit_entry audit_entry_of(std::string_view user, const request& asked);

}  // namespace posthorn::http

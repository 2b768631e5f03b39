// A watch or a read of a C++ client: one call after another, each with the cursor of the previous reply.
//
// Ownership   the destructor cancels the open call.
// Threads     one at a time.
#pragma once

#include "client/call_link.hpp"

#include <future>

namespace posthorn::workers {

class long_poll {
public:
  long_poll(std::shared_ptr<call_link> link, item call) : link_{std::move(link)}, call_{std::move(call)} {}
  ~long_poll();
  long_poll(const long_poll&) = delete;
  long_poll& operator=(const long_poll&) = delete;

  // Makes the call unless it is open, and waits for its reply. After `error_detail::timeout` the call stays open.
  // Any other error is final.
  [[nodiscard]] result<item> next(time_span within);
  void continue_after(std::string_view cursor) { call_.head["after"] = cursor; }

private:
  const std::shared_ptr<call_link> link_;
  item call_;
  std::int64_t id_ = 0;
  std::future<result<item>> reply_;  // valid while a call is open
  std::optional<error> failure_;
};

}  // namespace posthorn::workers

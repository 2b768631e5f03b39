// Calls the routes below /api/states, and repeats a call while the node answers that it is unavailable.
//
// Threads   any. All functions block.
#pragma once

#include "cli/command.hpp"

#include <boost/json/object.hpp>

#include <atomic>
#include <chrono>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

// Paces the attempts of one operation.
class retry_pauses {
public:
  explicit retry_pauses(const node_access& access);
  // Sleeps before the next attempt. Returns false after a minute, or after --timeout.
  [[nodiscard]] bool wait();

private:
  const std::chrono::steady_clock::time_point give_up_at_;
  std::chrono::milliseconds pause_{50};
};

class state_calls {
public:
  explicit state_calls(const node_access& node) : access{node} {}

  [[nodiscard]] result<std::string> get_bytes(const std::string& path) { return send({"GET", path}); }
  [[nodiscard]] result<boost::json::value> get(const std::string& path);
  [[nodiscard]] result<boost::json::value> post(const char* operation, const boost::json::object& arguments);
  // Passes each page to `take`, and continues after its `next` until `take` returns false.
  [[nodiscard]] result<void> post_pages(const char* operation, boost::json::object arguments,
                                        const std::function<bool(const boost::json::value&)>& take);

  const node_access& access;

private:
  result<std::string> send(const http_order& order);

  // A node that has answered before may be restarting. Otherwise, the URL is probably wrong.
  std::atomic<bool> has_answered_{false};
};

// "order" becomes "order/".
[[nodiscard]] std::string as_actor_prefix(const std::string& text);
// Refuses a name for which the node would refuse a whole call.
[[nodiscard]] result<void> check_name_of_actor(std::string_view name);
// Returns "1 actor" or "1,200 actors".
[[nodiscard]] std::string counted(std::uint64_t count, const std::string& noun);

}  // namespace posthorn

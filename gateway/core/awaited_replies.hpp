// Waits for the replies of durable actors to requests of the management API. Each request has its own client
// mailbox, because a handler may reply to a request without a key by its address alone.
//
// Ownership   shared; mailboxes and deadlines refer to it weakly.
// Threads     any.
#pragma once

#include "broker/node_context.hpp"
#include "durable/requests/call_table.hpp"

#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>
#include <mutex>
#include <string>

namespace posthorn {

class awaited_replies : public std::enable_shared_from_this<awaited_replies> {
public:
  static constexpr std::size_t count_max = 256;
  // Receives the reply, or null if none arrived in time.
  using taker = std::function<void(const envelope_ptr&)>;

  // Returns the reply address. Returns `overloaded` if too many requests are waiting.
  result<std::string> add(node_context& node, std::chrono::milliseconds within, taker take);
  // Stops waiting at this address. Returns false if no request waits there any more.
  bool give_up(const std::string& name);
  // No callback is called after this returns. The node must still be running.
  void close();

private:
  struct question {
    std::string address;
    taker take;
  };

  void on_answer(std::uint64_t id, const envelope_ptr& message);
  void on_timer();
  // The caller of these holds `mutex_`.
  void finish(const call_table<question>::step& ended);
  void arm();

  std::mutex mutex_;  // guards what follows
  node_context* node_ = nullptr;
  call_table<question> open_;
  bool is_closed_ = false;
};

}  // namespace posthorn

// Waits for the replies of durable actors to requests of the management API. Each request has its own client
// mailbox, which is removed when the reply arrives or the deadline passes.
//
// Ownership   shared; mailboxes and deadlines refer to it weakly.
// Threads     any.
#pragma once

#include "broker/node_context.hpp"

#include <chrono>
#include <cstddef>
#include <functional>
#include <map>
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
    node_context* node = nullptr;
    connection_actor deadline;
    taker take;
  };
  using questions = std::map<std::string, question>;

  void on_answer(const std::string& name, const envelope_ptr& message);
  void remove(questions::iterator which);

  std::mutex mutex_;  // guards what follows
  questions open_;
  bool is_closed_ = false;
};

}  // namespace posthorn

// Waits for the answers of durable actors to questions that came over HTTP. Each question has a mailbox of its own among those
// of the clients, which goes with the answer or at the deadline.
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
  // It gets null if no answer has come in time.
  using taker = std::function<void(const envelope_ptr&)>;

  // Gives the name to which the answer is to be sent. `overloaded`: too many wait.
  result<std::string> add(node_context& node, std::chrono::milliseconds within, taker take);
  // False: nobody waits there any more.
  bool give_up(const std::string& name);
  // No taker is called after this has returned. The node still runs.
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

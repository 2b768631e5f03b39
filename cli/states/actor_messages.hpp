// Adds an actor's dead letters and waiting messages to its line. It browses the queues, and takes nothing.
//
// Threads   belongs to one thread.
#pragma once

#include "cli/states/state_calls.hpp"

#include <map>
#include <string>
#include <vector>

namespace posthorn {

class actor_messages {
public:
  explicit actor_messages(state_calls& calls) : calls_{calls} {}

  [[nodiscard]] result<std::string> add_to(const std::string& name, std::string line);

private:
  struct listed_message {
    std::uint64_t place = 0;
    std::string type{};
    bool may_be_json = false;
  };
  using by_origin = std::map<std::string, std::vector<listed_message>>;

  // In a queue of dead letters, the origin is the actor that the message died in. Otherwise it is the queue.
  result<by_origin> browse(const std::string& queue, bool has_dead_letters);
  result<void> append(const std::string& queue, const std::vector<listed_message>& messages, std::string& to);

  state_calls& calls_;
  std::map<std::string, by_origin> dead_letters_;  // Each kind's queue is browsed once.
};

}  // namespace posthorn

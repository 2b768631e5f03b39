// Removes the dead letters of forgotten actors from the queue of their kind. One pass over a queue serves all actors that
// have asked meanwhile. It stores nothing: an actor repeats its request until it gets the command `letters_erased`.
//
// Threads   any. No function blocks.
#pragma once

#include <boost/json/object.hpp>

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>

namespace posthorn {
struct node_context;
}

namespace posthorn::states {

class letter_eraser : public std::enable_shared_from_this<letter_eraser> {
public:
  explicit letter_eraser(node_context& node) : node_{node} {}

  // A letter stays if it has `id` in its `actor_erasure::spared_header`. The command has the id, too.
  void add(const std::string& queue, const std::string& actor, const std::string& id);

private:
  using ids_by_actor = std::map<std::string, std::string>;
  struct pass;

  void start_pass(const std::string& queue);
  void ask(const std::shared_ptr<pass>& open);
  void notify_actors(const std::shared_ptr<pass>& open);
  void end_pass(const pass& ended);

  node_context& node_;
  std::mutex mutex_;                             // guards the next one
  std::map<std::string, ids_by_actor> waiting_;  // A queue is listed while it has a pass.
};

}  // namespace posthorn::states

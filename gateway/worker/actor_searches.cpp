#include "gateway/worker/actor_searches.hpp"

#include "base/exception_text.hpp"
#include "broker/interfaces/other_nodes.hpp"
#include "broker/node_context.hpp"
#include "durable/actor_registry.hpp"

#include <boost/asio/post.hpp>

namespace posthorn::worker_gateway {

namespace {

actor_searches::found_names search_actors(node_context& node, const actor_selection& which) {
  try {
    return node.others != nullptr ? node.others->select_actors(which) : node.actors->names(which);
  } catch (...) {
    return refused("the search failed: " + current_exception_text());
  }
}

}  // namespace

void actor_searches::start(node_context& node, actor_selection which, std::function<void(found_names)> done) {
  if (waiting_ >= waiting_max)
    return done(overloaded("too many searches wait on this node: try again later"));
  ++waiting_;
  const std::lock_guard guard{mutex_};
  if (!threads_) threads_.emplace(thread_count);
  boost::asio::post(*threads_, [this, &node, wanted = std::move(which), then = std::move(done)] {
    --waiting_;
    then(search_actors(node, wanted));
  });
}

void actor_searches::stop() {
  const std::lock_guard guard{mutex_};
  threads_.reset();
  waiting_ = 0;
}

}  // namespace posthorn::worker_gateway

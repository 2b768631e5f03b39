// Lists actors for `find` calls. A search reads the store and may wait for other nodes, so it has its own threads.
//
// Threads   any. Its threads start with the first search.
#pragma once

#include "base/result.hpp"
#include "persist/tables/actor_records.hpp"

#include <boost/asio/thread_pool.hpp>

#include <atomic>
#include <functional>
#include <mutex>
#include <optional>

namespace posthorn {
struct node_context;
}

namespace posthorn::worker_gateway {

class actor_searches {
public:
  using found_names = result<std::vector<std::string>>;

  // Calls `done` on one of its threads, or at once if too many searches wait.
  void start(node_context& node, actor_selection which, std::function<void(found_names)> done);
  // Waits for the running searches, and drops the others.
  void stop();

private:
  static constexpr std::size_t thread_count = 2, waiting_max = 1024;

  std::atomic<std::size_t> waiting_{0};
  std::mutex mutex_;  // guards `threads_`
  std::optional<boost::asio::thread_pool> threads_;
};

}  // namespace posthorn::worker_gateway

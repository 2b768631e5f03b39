// The requests that a node makes of actors on its own behalf. A change of leader can lose a request or its reply, so each is
// repeated until it is answered or its time is over.
//
// Threads   any. Completions are called without a lock.
#pragma once

#include "broker/node_context.hpp"
#include "durable/controls/core/builtin_feature.hpp"
#include "durable/requests/call_table.hpp"
#include "durable/requests/request_port.hpp"

#include <mutex>

namespace posthorn::control {

class open_requests : public std::enable_shared_from_this<open_requests> {
public:
  explicit open_requests(node_context& node) : node_{node} {}

  void ask(const builtin_request& request, completion done, std::chrono::milliseconds within);
  // Drops the open requests. Later ones fail.
  void stop();

private:
  static constexpr std::size_t count_max = 10'000;
  // Times are milliseconds of the node's clock.
  static constexpr std::int64_t tick_interval = 100, first_delay = 500, delay_max = 2000;

  struct entry {
    envelope_ptr message;
    completion done;
  };

  void open_port();
  void on_reply(const envelope_ptr& reply);
  void arm_timer();  // The caller holds `mutex_`.
  void on_timer();

  node_context& node_;
  std::once_flag opened_;  // sets the next one
  std::unique_ptr<request_port> port_;

  std::mutex timer_mutex_;  // is held while the timer runs, so that `stop` waits for it

  std::mutex mutex_;  // guards what follows
  call_table<entry> open_;
  std::uint64_t last_request_ = 0;
  bool is_stopped_ = false;
};

}  // namespace posthorn::control

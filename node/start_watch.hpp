// Reports the progress of startup to the log and the service manager. A large store or a cluster may take
// longer than the service manager's start timeout. So the timeout is extended while the node makes progress
// or waits for other nodes. A node that hangs still times out.
//
// Threads   any; the watch itself runs on the thread of its io_context.
#pragma once

#include "node/config/log.hpp"
#include "node/service_notifier.hpp"

#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>

#include <atomic>

namespace posthorn {

// Notifies the service manager. A failure is logged.
void tell_service(node_log& log, std::string_view state, notification how = notification::waits);

class start_watch {
public:
  start_watch(boost::asio::io_context& io, node_log& log) : timer_{io}, log_{log} {}

  void begin();
  void on_progress(std::uint64_t read, std::uint64_t total) noexcept;
  void on_waiting_for_cluster() noexcept { waits_for_cluster_ = true; }
  // Reports that the node is ready, after all earlier notifications. It waits for the watch's thread.
  void end();

private:
  void look();
  void extend(const std::string& status);

  boost::asio::steady_timer timer_;
  node_log& log_;
  std::atomic<std::uint64_t> read_ = 0, to_read_ = 0, steps_ = 0;
  std::atomic<bool> waits_for_cluster_ = false;
  // These belong to the watch's thread.
  std::uint64_t steps_seen_ = 0;
  std::chrono::steady_clock::time_point next_log_{};
  bool has_ended_ = false;
};

}  // namespace posthorn

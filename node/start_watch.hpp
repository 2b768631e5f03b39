// Tells the log and the service manager how far a start is. A large store or a cluster may take longer than a service manager
// waits for a start: it is told to wait on for as long as the node gets on or waits for others. One that hangs is ended.
//
// Threads   any; the watch itself runs on that of its io_context.
#pragma once

#include "node/config/log.hpp"
#include "node/service_notifier.hpp"

#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>

#include <atomic>

namespace posthorn {

// A failure goes to the log.
void tell_service(node_log& log, std::string_view state, notification how = notification::waits);

class start_watch {
public:
  start_watch(boost::asio::io_context& io, node_log& log) : timer_{io}, log_{log} {}

  void begin();
  void on_progress(std::uint64_t read, std::uint64_t total) noexcept;
  void on_waiting_for_cluster() noexcept { waits_for_cluster_ = true; }
  // Says that the node is ready, behind all that the watch has said. It waits for the watch's thread.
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

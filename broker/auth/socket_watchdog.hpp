// Gives blocking TCP sockets a deadline, at which a thread shuts them down. That ends any call of a library on them.
//
// Threads   any. The watchdog must outlive its sockets.
#pragma once

#include "base/result.hpp"

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <thread>

namespace posthorn {

class socket_watchdog {
public:
  using deadline = std::chrono::steady_clock::time_point;

  // Owns a descriptor, which is watched until it is closed.
  class watched_socket {
  public:
    watched_socket(socket_watchdog& owner, int descriptor) : owner_{owner}, descriptor_{descriptor} {}
    ~watched_socket();
    watched_socket(const watched_socket&) = delete;
    watched_socket& operator=(const watched_socket&) = delete;

    [[nodiscard]] int descriptor() const noexcept { return descriptor_; }
    void expire_at(deadline until);

  private:
    socket_watchdog& owner_;
    int descriptor_;
  };

  socket_watchdog();
  ~socket_watchdog();

  // Blocks until one of the host's addresses accepts. The deadline also covers name resolution.
  [[nodiscard]] result<std::unique_ptr<watched_socket>> connect(const std::string& host, std::uint16_t port,
                                                                deadline until);
  // Lets all present and future deadlines expire.
  void cancel() noexcept { is_cancelled_ = true; }

private:
  void watch();

  std::atomic<bool> is_cancelled_ = false;
  std::mutex mutex_;  // guards what follows
  std::condition_variable changed_;
  std::map<int, deadline> deadlines_;
  bool is_ending_ = false;
  std::thread thread_;
};

}  // namespace posthorn

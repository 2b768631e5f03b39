// Reads the master keys again after SIGHUP. It uses its own thread, because a key command may take long.
//
// Threads   one at a time.
#pragma once

#include "base/key_ring.hpp"
#include "base/master_keys.hpp"
#include "broker/broker.hpp"
#include "node/config/log.hpp"

#include <atomic>
#include <thread>

namespace posthorn {

class key_reloader {
public:
  explicit key_reloader(node_log& log) : log_{log} {}
  ~key_reloader() { stop(); }
  key_reloader(const key_reloader&) = delete;
  key_reloader& operator=(const key_reloader&) = delete;

  // The broker must run until `stop` has returned.
  void reload(broker& running, const key_sources& from) {
    if (running.context().store.keys().masters()->empty() && from.files.empty() && from.command.empty())
      return;
    if (is_reading_.exchange(true))
      return log_.write(log_level::warning,
                        "SIGHUP: the master keys are still being read: send it again later");
    if (thread_.joinable()) thread_.join();
    thread_ = std::thread{[this, &running, from] { read(running, from); }};
  }

  void stop() {
    is_cancelled_ = true;
    if (thread_.joinable()) thread_.join();
  }

private:
  void read(broker& running, const key_sources& from) {
    const auto done = running.reload_keys(from, &is_cancelled_);
    is_reading_ = false;
    if (!done)
      return log_.write(log_level::error, "SIGHUP: keeping the current master keys: " + done.error().text);
    log_.write(log_level::info, "SIGHUP: master keys reloaded",
               {{"ids", key_names(running.context().store.keys().masters()->ids())}});
  }

  node_log& log_;
  std::atomic<bool> is_reading_ = false, is_cancelled_ = false;
  std::thread thread_;
};

}  // namespace posthorn

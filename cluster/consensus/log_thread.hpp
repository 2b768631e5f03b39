// The thread that writes a node's cluster directory. All writes that arrive during one sync share the next
// sync. On a full disk it retries until there is space. The groups limit how much can be queued.
#pragma once

#include "cluster/consensus/cluster_directory.hpp"
#include "cluster/settings.hpp"

#include <condition_variable>
#include <mutex>
#include <thread>

namespace posthorn::cluster {

class log_thread {
public:
  using poster = std::function<void(std::function<void()>)>;
  // Completion callbacks and `on_fatal` are run through `post`. Nothing is written after `on_fatal`.
  log_thread(std::shared_ptr<cluster_directory> directory, poster post, logger log,
             std::function<void(const std::string&)> on_fatal);
  // Writes what is still queued, if the disk has space, without calling the completion callbacks.
  ~log_thread();
  log_thread(const log_thread&) = delete;
  log_thread& operator=(const log_thread&) = delete;

  void write(directory_write what, std::function<void()> done);

private:
  void run();
  result<void> write_when_room(const directory_write& what);

  std::shared_ptr<cluster_directory> directory_;
  poster post_;
  logger log_;
  std::function<void(const std::string&)> on_fatal_;

  std::condition_variable wake_;
  std::mutex mutex_;  // guards the next three
  directory_write waiting_;
  std::vector<std::function<void()>> answers_;
  bool is_stopping_ = false;

  std::thread thread_;
};

}  // namespace posthorn::cluster

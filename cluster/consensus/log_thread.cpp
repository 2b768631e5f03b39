#include "cluster/consensus/log_thread.hpp"

#include <pthread.h>

namespace posthorn::cluster {

log_thread::log_thread(std::shared_ptr<cluster_directory> directory, poster post, logger log,
                       std::function<void(const std::string&)> on_fatal)
    : directory_(std::move(directory)),
      post_(std::move(post)),
      log_(std::move(log)),
      on_fatal_(std::move(on_fatal)),
      thread_([this] { run(); }) {}

log_thread::~log_thread() {
  {
    const std::lock_guard lock{mutex_};
    is_stopping_ = true;
  }
  wake_.notify_one();
  thread_.join();
}

void log_thread::write(directory_write what, std::function<void()> done) {
  {
    const std::lock_guard lock{mutex_};
    waiting_.add(std::move(what));
    answers_.push_back(std::move(done));
  }
  wake_.notify_one();
}

result<void> log_thread::write_when_room(const directory_write& what) {
  for (bool has_waited = false;; has_waited = true) {
    auto written = directory_->write(what);
    if (written && has_waited) log_(severity::info, "the cluster's log is writable again");
    if (written || written.error().code != errc::overloaded) return written;
    if (!has_waited)
      log_(severity::warning, "the cluster's log is waiting for disk space: " + written.error().text);
    std::unique_lock lock{mutex_};
    if (wake_.wait_for(lock, std::chrono::milliseconds{200}, [this] { return is_stopping_; })) return written;
  }
}

void log_thread::run() {
  pthread_setname_np(pthread_self(), "cluster-log");
  std::unique_lock lock{mutex_};
  while (true) {
    wake_.wait(lock, [this] { return is_stopping_ || !answers_.empty(); });
    if (answers_.empty()) return;
    const auto what = std::exchange(waiting_, {});
    auto answers = std::exchange(answers_, {});
    lock.unlock();
    const auto written = write_when_room(what);
    lock.lock();
    if (!written) {
      if (!is_stopping_) post_([told = on_fatal_, why = written.error().text] { told(why); });
      return;
    }
    if (is_stopping_) continue;
    post_([all = std::move(answers)] {
      for (const auto& done : all) done();
    });
  }
}

}  // namespace posthorn::cluster

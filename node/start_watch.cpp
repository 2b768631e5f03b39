#include "node/start_watch.hpp"

#include <boost/asio/post.hpp>

#include <algorithm>
#include <future>
#include <utility>

namespace posthorn {
namespace {

// How often the log says how far a long start is, and for how long the service manager then waits for the next sign of life.
constexpr std::chrono::seconds start_watch_interval{1}, start_log_interval{5};
constexpr std::chrono::microseconds start_extension = std::chrono::seconds{120};

}  // namespace

void tell_service(node_log& log, std::string_view state, notification how) {
  if (const auto told = notify_service(state, how); !told) log.write(log_level::warning, told.error().text);
}

void start_watch::begin() {
  timer_.expires_after(start_watch_interval);
  timer_.async_wait([this](boost::system::error_code aborted) {
    if (aborted || has_ended_) return;
    look();
    begin();
  });
}

void start_watch::on_progress(std::uint64_t read, std::uint64_t total) noexcept {
  read_ = read;
  to_read_ = total;
  ++steps_;
}

void start_watch::extend(const std::string& status) {
  tell_service(log_, "EXTEND_TIMEOUT_USEC=" + std::to_string(start_extension.count()) + "\nSTATUS=" + status,
               notification::may_be_lost);
}

void start_watch::look() {
  // The cluster itself logs for whom it waits.
  if (waits_for_cluster_) return extend("waiting for the cluster");
  if (const std::uint64_t now = steps_; std::exchange(steps_seen_, now) == now) return;
  const std::uint64_t read = read_, total = std::max<std::uint64_t>(1, to_read_);
  extend("reading the store: " + std::to_string(read * 100 / total) + " %");
  if (const auto at = std::chrono::steady_clock::now(); at >= next_log_) {
    next_log_ = at + start_log_interval;
    log_.write(log_level::info, "the store is being read",
               {{"records", std::to_string(read)}, {"of", std::to_string(total)}});
  }
}

void start_watch::end() {
  std::promise<void> is_quiet;
  boost::asio::post(timer_.get_executor(), [this, &is_quiet] {
    has_ended_ = true;
    timer_.cancel();
    is_quiet.set_value();
  });
  is_quiet.get_future().wait();
  tell_service(log_, "READY=1\nSTATUS=ready");
}

}  // namespace posthorn

#include "node/processes/process_run.hpp"

#include "base/quantity.hpp"
#include "base/readable_text.hpp"

#include <array>
#include <chrono>
#include <csignal>
#include <utility>

namespace posthorn {

process_run::process_run(boost::asio::io_context& io, std::unique_ptr<child_process> child,
                         std::uint64_t memory_max, callbacks notify)
    : child_{std::move(child)},
      memory_max_{memory_max},
      notify_{std::move(notify)},
      output_{io, child_->release_output()},
      exit_notice_{io},
      tick_{io} {
  output_.non_blocking(true);
  // Without the notice, the next tick finds the exit.
  if (const int notice = child_->open_exit_notice(); notice >= 0) exit_notice_.assign(notice);
}

void process_run::watch() {
  await_output();
  await_tick();
  exit_notice_.async_wait(boost::asio::posix::descriptor_base::wait_read,
                          [self = shared_from_this()](boost::system::error_code) { self->check_exit(); });
}

void process_run::drain() {
  if (child_ == nullptr || phase_ != phase::running) return;
  phase_ = phase::draining;
  child_->signal(SIGTERM);
}

void process_run::kill() {
  if (child_ == nullptr) return;
  if (phase_ == phase::draining || phase_ == phase::draining_group)
    notify_.on_line("the process has not stopped after SIGTERM, and is killed");
  phase_ = phase::killed;
  child_->signal_group(SIGKILL);
  check_exit();
}

void process_run::await_output() {
  output_.async_wait(boost::asio::posix::descriptor_base::wait_read,
                     [self = shared_from_this()](boost::system::error_code) {
                       self->read_output();
                       if (self->output_.is_open()) return self->await_output();
                       self->check_exit();
                     });
}

// One call reads all that a pipe can hold.
void process_run::read_output() {
  if (!output_.is_open()) return;
  std::array<char, 65536> buffer{};
  boost::system::error_code failed;
  forward({buffer.data(), output_.read_some(boost::asio::buffer(buffer), failed)});
  if (failed && failed != boost::asio::error::would_block) output_.close(failed);
}

void process_run::forward(std::string_view bytes) {
  lines_.add(bytes, [this](std::string_view line) {
    if (++line_count_ <= lines_per_second_max) notify_.on_line(one_line(line));
  });
}

void process_run::await_tick() {
  tick_.expires_after(std::chrono::seconds{1});
  tick_.async_wait([this, self = shared_from_this()](boost::system::error_code) {
    if (child_ == nullptr) return;
    await_tick();
    report_interval(child_->resident_size());
    if (memory_max_ != 0 && memory_ > memory_max_) {
      phase_ = phase::too_large;
      child_->signal_group(SIGKILL);
    }
    check_exit();
  });
}

void process_run::report_interval(std::uint64_t memory) {
  if (line_count_ > lines_per_second_max) notify_.on_dropped_lines(line_count_ - lines_per_second_max);
  line_count_ = 0;
  notify_.on_memory_change(static_cast<std::int64_t>(memory) - static_cast<std::int64_t>(memory_));
  memory_ = memory;
}

void process_run::check_exit() {
  auto reason = child_ == nullptr ? std::nullopt : child_->exit_reason();
  if (!reason) return;
  // A shell ends at SIGTERM without passing it on. Its children have drained when the pipe closes.
  if (phase_ == phase::draining) {
    phase_ = phase::draining_group;
    child_->signal_group(SIGTERM);
  }
  if (phase_ == phase::draining_group && output_.is_open()) return;
  child_.reset();
  read_output();
  forward("\n");
  report_interval(0);
  boost::system::error_code ignored;
  output_.close(ignored);
  exit_notice_.close(ignored);
  tick_.cancel();
  if (phase_ == phase::too_large) reason = "the process exceeded its max_memory of " + size_text(memory_max_);
  std::exchange(notify_, {}).on_end(*reason, phase_ == phase::draining_group || phase_ == phase::killed);
}

}  // namespace posthorn

// One life of a worker process: it forwards the output, enforces the memory limit, and reports the end.
//
// Owns      the process. Its own waits keep the object alive until `on_end`.
// Threads   that of its io_context.
// Limits    `lines_per_second_max` lines are forwarded; further ones are counted.
#pragma once

#include "node/processes/child_process.hpp"
#include "node/processes/output_lines.hpp"

#include <boost/asio/io_context.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/steady_timer.hpp>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

namespace posthorn {

class process_run : public std::enable_shared_from_this<process_run> {
public:
  static constexpr std::uint64_t lines_per_second_max = 1000;

  struct callbacks {
    std::function<void(const std::string&)> on_line;  // gets printable UTF-8
    std::function<void(std::uint64_t)> on_dropped_lines;
    std::function<void(std::int64_t)> on_memory_change;  // The changes add up to 0 at the end.
    std::function<void(const std::string& reason, bool was_asked)> on_end;
  };

  // A `memory_max` of 0 means no limit.
  process_run(boost::asio::io_context& io, std::unique_ptr<child_process> child, std::uint64_t memory_max,
              callbacks notify);

  void watch();
  // These send SIGTERM and SIGKILL. They do nothing after the end.
  void drain();
  void kill();

private:
  void await_output();
  void read_output();
  void forward(std::string_view bytes);
  void await_tick();
  void report_interval(std::uint64_t memory);
  void check_exit();

  std::unique_ptr<child_process> child_;  // null after the end
  const std::uint64_t memory_max_;
  callbacks notify_;
  boost::asio::posix::stream_descriptor output_, exit_notice_;
  boost::asio::steady_timer tick_;
  output_lines lines_;
  std::uint64_t line_count_ = 0, memory_ = 0;  // since and at the last tick
  enum class phase : std::uint8_t { running, draining, draining_group, killed, too_large };
  phase phase_ = phase::running;
};

}  // namespace posthorn

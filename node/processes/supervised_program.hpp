// The processes of one program, as children of a supervisor. An actor represents each process there: it ends
// when the process does, and the process is killed when the actor ends.
//
// Threads   that of the io_context. The supervisor's callbacks post to it.
#pragma once

#include "actors/supervisor.hpp"
#include "broker/node_context.hpp"
#include "node/config/log.hpp"
#include "node/config/settings.hpp"
#include "node/processes/process_run.hpp"

#include <boost/asio/io_context.hpp>
#include <caf/telemetry/counter.hpp>
#include <caf/telemetry/gauge.hpp>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

namespace posthorn {

class supervised_program : public std::enable_shared_from_this<supervised_program> {
public:
  static constexpr const char* supervisor_name = "processes";

  // `setting` has the complete environment. The other arguments outlive the supervisor.
  supervised_program(boost::asio::io_context& io, node_context& node, node_log& log, process_setting setting);

  void add_to(supervisor& parent);
  // Drains the processes, and calls `on_gone` when the last has ended.
  void remove_from(supervisor& parent, std::function<void()> on_gone);

  [[nodiscard]] const process_setting& setting() const noexcept { return setting_; }

  // If set, this gets a copy of each line of the log.
  std::function<void(const std::string&)> on_line;

private:
  struct slot;

  [[nodiscard]] std::string child_name(std::uint32_t number) const;
  [[nodiscard]] std::string child_path(std::uint32_t number) const;
  [[nodiscard]] child_definition child_of(std::uint32_t number);
  void launch(const std::shared_ptr<slot>& place, const caf::actor& actor);
  [[nodiscard]] process_run::callbacks callbacks_of(const std::shared_ptr<slot>& place,
                                                    const caf::actor& actor);
  void fail(const caf::actor& actor, const std::string& reason) const;
  void write_line(log_level level, const std::string& line) const;
  void report_if_gone();

  boost::asio::io_context& io_;
  node_context& node_;
  node_log& log_;
  const process_setting setting_;
  caf::telemetry::int_gauge *running_, *memory_;
  caf::telemetry::int_counter *failures_, *dropped_lines_;
  std::atomic<bool> is_removed_ = false;
  std::size_t run_count_ = 0;
  std::function<void()> on_gone_;
};

}  // namespace posthorn

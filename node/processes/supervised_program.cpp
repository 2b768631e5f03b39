#include "node/processes/supervised_program.hpp"

#include "actors/placeholder_actor.hpp"
#include "base/exception_text.hpp"

#include <boost/asio/post.hpp>
#include <caf/send.hpp>
#include <caf/telemetry/metric_registry.hpp>

#include <algorithm>
#include <chrono>
#include <string_view>
#include <utility>

namespace posthorn {
namespace {

// A process that ran this long starts with a new restart budget and the shortest delay.
constexpr std::chrono::seconds process_stable_after{10};
constexpr std::chrono::milliseconds process_delay_min{100};

}  // namespace

struct supervised_program::slot {
  std::string path;
  std::chrono::steady_clock::time_point started_at{};  // Only the supervisor uses this.
  std::weak_ptr<process_run> run{};                    // Only the thread of `io_` uses this.
};

supervised_program::supervised_program(boost::asio::io_context& io, node_context& node, node_log& log,
                                       process_setting setting)
    : io_{io}, node_{node}, log_{log}, setting_{std::move(setting)} {
  auto& metrics = node.system.metrics();
  const auto gauge = [this, &metrics](std::string_view name, std::string_view help) {
    return metrics.gauge_family("posthorn", name, {"name"}, help)->get_or_add({{"name", setting_.name}});
  };
  const auto counter = [this, &metrics](std::string_view name, std::string_view help) {
    return metrics.counter_family("posthorn", name, {"name"}, help, "1", true)
        ->get_or_add({{"name", setting_.name}});
  };
  running_ = gauge("worker-processes", "Supervised worker processes that run.");
  memory_ = gauge("worker-process-resident-bytes", "Resident memory of supervised worker processes.");
  failures_ = counter("worker-process-failures", "Worker processes that could not start, or ended unasked.");
  dropped_lines_ = counter("worker-process-dropped-lines", "Lines of output that were not logged.");
}

std::string supervised_program::child_name(std::uint32_t number) const {
  return setting_.name + '.' + std::to_string(number);
}

std::string supervised_program::child_path(std::uint32_t number) const {
  return '/' + std::string{supervisor_name} + '/' + child_name(number);
}

void supervised_program::add_to(supervisor& parent) {
  for (std::uint32_t number = 1; number <= setting_.count; ++number) parent.add(child_of(number));
}

void supervised_program::remove_from(supervisor& parent, std::function<void()> on_gone) {
  is_removed_ = true;
  on_gone_ = std::move(on_gone);
  for (std::uint32_t number = 1; number <= setting_.count; ++number) {
    parent.remove(child_name(number));
    node_.problems.end(problem_kind::given_up, child_path(number));
  }
  report_if_gone();
}

child_definition supervised_program::child_of(std::uint32_t number) {
  const auto place = std::make_shared<slot>(slot{child_path(number)});
  child_definition child;
  child.kind = "process";
  child.spec.name = child_name(number);
  child.spec.shutdown = shutdown_rule::within(setting_.stop_timeout);
  child.spec.budget = restart_intensity{setting_.max_restarts, std::chrono::hours{24}};
  child.spec.back_off = {.minimum = std::min(process_delay_min, setting_.max_restart_delay),
                         .maximum = setting_.max_restart_delay,
                         .reset_after = process_stable_after};
  child.has_worked = [place] {
    return std::chrono::steady_clock::now() - place->started_at >= process_stable_after;
  };
  child.start = [self = shared_from_this(), place]() -> caf::actor {
    if (self->is_removed_) return {};
    place->started_at = std::chrono::steady_clock::now();
    auto actor = placeholder_actor::start(self->node_.system);
    boost::asio::post(self->io_, [self, place, actor] {
      try {
        self->launch(place, actor);
      } catch (...) {
        self->fail(actor, current_exception_text());
      }
    });
    return actor;
  };
  child.stop = [&io = io_, place](const caf::actor&) {
    boost::asio::post(io, [place] {
      if (const auto run = place->run.lock()) run->drain();
    });
  };
  return child;
}

void supervised_program::launch(const std::shared_ptr<slot>& place, const caf::actor& actor) {
  if (is_removed_) return caf::anon_send_exit(actor, caf::exit_reason::user_shutdown);
  auto own = setting_;
  own.environment.emplace("POSTHORN_PROCESS", place->path.substr(place->path.rfind('/') + 1));
  auto child = child_process::start(own);
  if (!child) return fail(actor, child.error().text);
  write_line(log_level::info, place->path + " has started as process " + std::to_string((*child)->id()));
  const auto run =
      std::make_shared<process_run>(io_, std::move(*child), own.max_memory, callbacks_of(place, actor));
  place->run = run;
  ++run_count_;
  running_->inc();
  run->watch();
  actor->attach_functor([&io = io_, weak = place->run](const caf::error&) {
    boost::asio::post(io, [weak] {
      if (const auto left = weak.lock()) left->kill();
    });
  });
}

process_run::callbacks supervised_program::callbacks_of(const std::shared_ptr<slot>& place,
                                                        const caf::actor& actor) {
  const auto self = shared_from_this();
  process_run::callbacks out;
  out.on_line = [self, place](const std::string& line) {
    self->write_line(log_level::info, place->path + ": " + line);
  };
  out.on_dropped_lines = [self, place](std::uint64_t count) {
    self->dropped_lines_->inc(static_cast<std::int64_t>(count));
    self->write_line(log_level::warning,
                     place->path + " writes too fast: " + std::to_string(count) + " lines were not logged");
  };
  out.on_memory_change = [self](std::int64_t change) { self->memory_->inc(change); };
  out.on_end = [self, actor](const std::string& reason, bool was_asked) {
    --self->run_count_;
    self->running_->dec();
    if (was_asked)
      caf::anon_send_exit(actor, caf::exit_reason::user_shutdown);
    else
      self->fail(actor, reason);
    self->report_if_gone();
  };
  return out;
}

void supervised_program::fail(const caf::actor& actor, const std::string& reason) const {
  failures_->inc();
  placeholder_actor::fail(actor, reason);
}

void supervised_program::write_line(log_level level, const std::string& line) const {
  log_.write(level, line);
  if (on_line) on_line(line);
}

void supervised_program::report_if_gone() {
  if (run_count_ != 0 || !on_gone_) return;
  on_line = nullptr;
  std::exchange(on_gone_, nullptr)();
}

}  // namespace posthorn

#include "cli/migrate/steps.hpp"

#include "base/answer_field.hpp"
#include "cli/api_request.hpp"
#include "cli/migrate/record.hpp"
#include "cli/terminal/progress_line.hpp"

#include <algorithm>
#include <thread>
#include <utility>

namespace posthorn::migration {
namespace {

using steady = std::chrono::steady_clock;

// Paces a polling loop, shows its progress, and ends it when the remaining work has stopped shrinking.
class progress_watch {
public:
  progress_watch(const session& run, std::chrono::seconds extra_time)
      : context_{run.context},
        line_{context_.err, context_.is_json || context_.is_quiet ? 0 : columns_of_standard_error()},
        patience_{*run.target.access().timeout + extra_time} {}

  // Returns false instead of waiting if the time is up.
  bool wait(std::uint64_t remaining, const std::string& text) {
    using namespace std::chrono_literals;
    const auto now = steady::now();
    if (remaining < least_) {
      least_ = remaining;
      deadline_ = now + patience_;
    }
    if (now > deadline_) return false;
    line_.show(text);
    if (!line_.is_shown() && now >= printed_at_ + 5s) {
      announce(context_, text);
      printed_at_ = now;
    }
    // Large brokers answer slowly, and are polled less often.
    std::this_thread::sleep_for(std::clamp<steady::duration>(now - polled_at_, 250ms, 5s));
    polled_at_ = steady::now();
    return true;
  }

  void end(const std::string& text) {
    line_.clear();
    announce(context_, text);
  }

private:
  const command_context& context_;
  progress_line line_;
  std::chrono::seconds patience_;
  std::uint64_t least_ = UINT64_MAX;
  steady::time_point deadline_{}, polled_at_ = steady::now(), printed_at_ = polled_at_;
};

// A link that the target rejects stays in the record, which has the only copy of it. It is reported in `started`.
result<void> update_records(const session& run, const snapshot& source, result<void>& started) {
  const auto target = run.target.read();
  if (!target) return target.error();
  auto earlier = records_in(target->parameters);
  json::array entries;
  for (const auto& vhost : run.vhosts) {
    auto handover = handover_of(vhost, earlier[vhost], source, *target);
    for (const auto& each : handover.due) {
      if (const auto done = run.target.set_parameter(each)) {
        announce(run.context, "Started the " + text_at(each, "component") + ' ' + name_of(each).shown() +
                                  ", which the source no longer has.");
      } else {
        handover.waiting.push_back(each);
        started = error{done.error().code,
                        done.error().text + "; set a corrected one of that name here, and run this again"};
      }
    }
    entries.push_back(
        parameter_of(vhost, {run.source.address(), run.source.cluster_name(), std::move(handover.waiting)}));
  }
  return run.target.import_all("parameters", entries);
}

result<void> update_shovels(const session& run, const drain_step& step) {
  result<void> done;
  for (const auto& queue : step.drained) {
    if (done) done = run.target.delete_parameter("shovel", shovel_name_of(queue));
  }
  for (const auto& queue : step.to_shovel) {
    if (done) done = run.target.set_parameter(shovel_parameter(run.source.address(), queue));
  }
  return done;
}

}  // namespace

void announce(const command_context& context, const std::string& text) {
  if (!context.is_json && !context.is_quiet) context.out << printable(text) << '\n' << std::flush;
}

result<std::vector<std::string>> copy_definitions(const session& run, const plan& planned) {
  std::vector<std::string> out;
  if (planned.to_import.empty()) return out;
  const auto count = std::ranges::count(planned.objects, outcome::copied, &planned_object::what);
  announce(run.context, "Copying " + counted(static_cast<std::uint64_t>(count), "definition") + '.');
  const auto report = run.target.import_file(planned.to_import);
  if (!report) return report.error();
  for (const auto& each : items_at(*report, "left_out")) out.push_back("not copied: " + cell_of(each));
  const std::set<std::string> known{planned.warnings.begin(), planned.warnings.end()};
  for (const auto& each : items_at(*report, "warnings")) {
    if (!known.contains(cell_of(each))) out.push_back(cell_of(each));
  }
  return out;
}

result<void> link(const session& run, const snapshot& source) {
  result<void> started;
  auto done = update_records(run, source, started);
  if (!done) return done;
  const auto target = run.target.read();
  if (!target) return target.error();
  const auto set_if_changed = [&](const json::value& entry) {
    if (done && std::ranges::find(target->parameters, entry) == target->parameters.end())
      done = run.target.set_parameter(entry);
  };
  // No policy may name the set `all` once the upstream exists.
  for (const auto& vhost : run.vhosts) set_if_changed(other_upstreams_parameter(vhost, *target));
  if (done) done = run.target.change(policies_to_link(run.vhosts, source, *target));
  for (const auto& vhost : run.vhosts) set_if_changed(upstream_parameter(run.source.address(), vhost));
  return done ? started : done;
}

result<std::vector<std::string>> await_links(const session& run, const snapshot& source) {
  // A link may still show the error that this run has fixed, until it reconnects after five seconds.
  const auto retried_at = steady::now() + std::chrono::seconds{7};
  progress_watch watch{run, {}};
  while (true) {
    const auto target = run.target.read();
    if (!target) return target.error();
    std::vector<std::string> down;
    std::size_t running = 0;
    bool is_starting = steady::now() < retried_at;
    for (const auto& queue : backlog_of(run.vhosts, source, *target).queues) {
      if (queue.link_state == "running") ++running;
      if (!queue.is_linked || queue.link_state == "running") continue;
      is_starting = is_starting || queue.link_error.empty();
      down.push_back("queue " + queue.name.shown() + ": " +
                     (queue.link_error.empty() ? queue.link_state : queue.link_error));
    }
    const auto text =
        "Linked " + std::to_string(running) + " of " + counted(running + down.size(), "queue") + '.';
    if (down.empty() || !is_starting || !watch.wait(down.size(), text)) {
      watch.end(text);
      return down;
    }
  }
}

result<backlog> read_backlog(const session& run) {
  // In this order, a message that moves in between does not count twice towards a length limit.
  const auto target = run.target.read();
  if (!target) return target.error();
  const auto source = run.source.read_backlog(run.vhosts);
  if (!source) return source.error();
  return backlog_of(run.vhosts, *source, *target);
}

result<drain_step> drain(const session& run, const drain_options& options, tally& counts) {
  progress_watch watch{run, options.settle_time};
  auto empty_since = steady::time_point::max();
  while (true) {
    const auto read_at = steady::now();
    const auto now = read_backlog(run);
    if (!now) return now.error();
    auto step = next_step(*now, options.allowed);
    counts.add(*now);
    if (step.is_refused) return step;
    // A shovel's counters are deleted with it.
    std::erase_if(step.drained, [&counts](const auto& queue) { return counts.is_unsettled(queue); });
    if (const auto done = update_shovels(run, step); !done) return done.error();
    auto text = "Moving " + counted(step.message_count, "message") + " of " +
                counted(step.awaited.size(), "queue") + '.';
    if (step.awaited.empty()) text = "Checking that the source stays empty.";
    if (options.awaits_disconnect && now->own_connection_count != 0)
      step.awaited.push_back("the links still have " + counted(now->own_connection_count, "connection") +
                             " to the source");
    // Even without a settle time this takes two readings: a dead letter may have changed queues during the first.
    empty_since = step.awaited.empty() ? std::min(empty_since, steady::now()) : steady::time_point::max();
    if (read_at - options.settle_time >= empty_since && !counts.is_unsettled()) return step;
    if (!watch.wait(step.message_count + step.awaited.size(), text)) {
      if (read_at - options.settle_time >= empty_since) return step;
      if (step.awaited.empty()) step.awaited.emplace_back("messages keep arriving on the source");
      return step;
    }
  }
}

result<void> await_returns(const session& run, std::chrono::seconds settle_time, tally& counts) {
  using namespace std::chrono_literals;
  // A deleted shovel tries its destination for up to five more seconds.
  const auto deadline = steady::now() + 7s + settle_time;
  counts.on_stalled();
  while (counts.awaits_returns() && steady::now() < deadline) {
    std::this_thread::sleep_for(250ms);
    const auto now = read_backlog(run);
    if (!now) return now.error();
    counts.add(*now);
  }
  return {};
}

result<void> unlink(const target_broker& target, const vhost_names& vhosts) {
  const auto now = target.read();
  if (!now) return now.error();
  auto done = target.delete_own_parameters("shovel", vhosts);
  if (done) done = target.delete_own_parameters("federation-upstream", vhosts);
  if (done) done = target.change(policies_to_unlink(vhosts, *now));
  return done ? target.delete_own_parameters("federation-upstream-set", vhosts) : done;
}

result<void> forget(const target_broker& target, const vhost_names& vhosts) {
  const auto done = target.delete_own_parameters("shovel", vhosts);
  return done ? target.delete_own_parameters(own_name, vhosts) : done;
}

}  // namespace posthorn::migration

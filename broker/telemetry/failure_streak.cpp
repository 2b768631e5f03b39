#include "broker/telemetry/failure_streak.hpp"

#include "actors/simulation.hpp"
#include "base/exception_text.hpp"
#include "broker/node_context.hpp"
#include "broker/telemetry/problems.hpp"

#include <utility>

namespace posthorn {

struct failure_streak::listed_stop {
  problem_list& problems;
  std::string path, text;
};

std::string cause_of_failure() {
  try {
    throw;
  } catch (const simulated_crash&) {
    throw;
  } catch (...) {
    return current_exception_text();
  }
}

failure_streak::failure_streak() = default;
failure_streak::~failure_streak() = default;

void failure_streak::on_failure(std::int64_t now) noexcept {
  if (std::exchange(works_since_, not_working) <= now - healthy_time) count_ = 0;
  if (count_ < count_max) ++count_;
}

void failure_streak::rethrow_or_stop(node_context& node, std::string path, const std::string& described) {
  const auto cause = cause_of_failure();
  on_failure(node.now());
  if (is_too_long()) return stop(node, std::move(path), described, cause);
  node.log(node_context::severity::error, described + " failed and is being restarted: " + cause);
  throw;
}

void failure_streak::stop(node_context& node, std::string path, const std::string& described,
                          const std::string& cause) {
  if (stop_) return;
  const problem listed{problem_kind::given_up, path, std::string{stopped_after_failures} + cause};
  auto text = described + " has stopped after repeated failures; an operator can start it again with: " +
              remedy_of(listed);
  node.log(node_context::severity::error, text + "; the last failure: " + cause);
  node.problems.begin(listed.what, path, listed.reason, node.clock.date(), stop_cause::repeated_failures);
  stop_ = std::make_unique<listed_stop>(listed_stop{node.problems, std::move(path), std::move(text)});
}

const std::string& failure_streak::why_stopped() const noexcept { return stop_->text; }

void failure_streak::reset() noexcept {
  count_ = 0;
  if (const auto ended = std::move(stop_)) ended->problems.end(problem_kind::given_up, ended->path);
}

}  // namespace posthorn

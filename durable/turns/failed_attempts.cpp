#include "durable/turns/failed_attempts.hpp"

#include "base/stack_trace.hpp"
#include "broker/interfaces/requests.hpp"

#include <charconv>
#include <utility>

namespace posthorn {

void failed_attempts::note(std::string_view correlation, std::uint32_t count, std::string_view reason,
                           std::int64_t at, std::string_view actor) {
  // The id is the prefix, and then RUN.EXECUTION.STEP.
  if (!correlation.starts_with(requests::step_prefix)) return;
  const auto first_dot = correlation.find('.', requests::step_prefix.size());
  const auto last_dot = correlation.rfind('.');
  if (first_dot >= last_dot) return;
  entry noted{std::string{correlation.substr(first_dot + 1, last_dot - first_dot - 1)}, 0, count, at,
              cut_reason(reason, reason_size_max)};
  const auto digits = correlation.substr(last_dot + 1);
  if (std::from_chars(digits.data(), digits.data() + digits.size(), noted.step).ec != std::errc{}) return;
  if (requests::is_step(actor, correlation)) noted.run = actor;
  const std::lock_guard guard{mutex_};
  const auto [where, is_new] = by_correlation_.insert_or_assign(std::string{correlation}, std::move(noted));
  if (is_new) oldest_first_.push_back(where);
  if (oldest_first_.size() <= entries_max) return;
  by_correlation_.erase(oldest_first_.front());
  oldest_first_.pop_front();
}

std::vector<failed_attempts::entry> failed_attempts::of_run(std::string_view run) const {
  const auto prefix = requests::correlation_for(run, requests::step_prefix, {});
  std::vector<entry> out;
  const std::lock_guard guard{mutex_};
  for (auto one = by_correlation_.lower_bound(prefix);
       one != by_correlation_.end() && one->first.starts_with(prefix); ++one)
    out.push_back(one->second);
  return out;
}

std::vector<failed_attempts::entry> failed_attempts::thrown_in(const std::set<std::string>& workflows,
                                                               std::int64_t since) const {
  constexpr std::size_t count_max = 1000;
  std::vector<entry> out;
  const std::lock_guard guard{mutex_};
  for (auto at = oldest_first_.rbegin(); at != oldest_first_.rend() && out.size() < count_max; ++at) {
    const auto& one = (*at)->second;
    // A rejection and the loss of a worker have no stack trace.
    if (one.at >= since && workflows.contains(one.run.substr(0, one.run.find('/'))) &&
        one.reason.find(frame_prefix) != std::string::npos)
      out.push_back(one);
  }
  return out;
}

}  // namespace posthorn

#include "actors/supervisor_checks.hpp"

#include "base/readable_text.hpp"

#include <chrono>
#include <utility>

namespace posthorn {

namespace {

using std::chrono::milliseconds;

// Longer times are mistakes, and their sums would leave the clock.
constexpr milliseconds duration_max = std::chrono::hours{24 * 365 * 10};

std::string wrong_with(milliseconds t, std::string_view what) {
  if (t < milliseconds::zero()) return std::string{what} + " is " + in_ms(t) + ": it must not be negative";
  if (t > duration_max)
    return std::string{what} + " is " + in_ms(t) + ": give at most " + in_ms(duration_max);
  return {};
}

std::string wrong_with(const backoff& b) {
  for (const auto& [time, what] : {std::pair{b.minimum, "the back-off's minimum"},
                                   {b.maximum, "the back-off's maximum"},
                                   {b.reset_after, "the back-off's reset_after"}})
    if (auto wrong = wrong_with(time, what); !wrong.empty()) return wrong;
  if (b.maximum < b.minimum)
    return "the back-off's maximum (" + in_ms(b.maximum) + ") is below its minimum (" + in_ms(b.minimum) +
           "): swap or raise it";
  if (b.minimum == milliseconds::zero() && b.maximum != milliseconds::zero())
    return "the back-off has a maximum (" + in_ms(b.maximum) + ") but no minimum: give both, or neither";
  if (!(b.jitter >= 0 && b.jitter <= 1))
    return "the back-off's jitter is " + std::to_string(b.jitter) + ": it must be between 0 and 1";
  return {};
}

}  // namespace

std::string wrong_with(const restart_intensity& limit, std::string_view what) {
  if (limit.period == milliseconds::zero())
    return std::string{what} + " allows " + std::to_string(limit.restarts) +
           " restarts within 0 ms: give a period above 0 (0 restarts mean that the first failure is too "
           "many)";
  const auto wrong = wrong_with(limit.period, "'s period");
  return wrong.empty() ? wrong : std::string{what} + wrong;
}

std::string wrong_with(const child_spec& spec, strategy how, auto_shutdown shutdown_when) {
  if (spec.name.empty()) return "a child has no name: give it one; the name is part of its path";
  const auto named = [&spec] { return "child " + in_quotes(spec.name) + ": "; };
  if (spec.name.find('/') != std::string::npos)
    return named() + "a name is one part of a path: leave out the '/'";
  if (spec.significant && shutdown_when == auto_shutdown::never)
    return named() +
           "it is significant, but auto_shutdown is never: choose any_significant or all_significant, or "
           "leave significant out";
  if (spec.significant && spec.restart == restart_kind::permanent)
    return named() +
           "it is significant, but permanent children are always restarted: make it transient or temporary";
  if (spec.budget && (how == strategy::one_for_all || how == strategy::rest_for_one))
    return named() + "it has its own restart limit, but under " + std::string{to_string(how)} +
           " its failures also restart its siblings: remove the limit, or choose one_for_one or dynamic";
  if (spec.budget)
    if (auto wrong = wrong_with(*spec.budget, "its budget"); !wrong.empty()) return named() + wrong;
  if (spec.shutdown && spec.shutdown->way == shutdown_rule::how::timeout)
    if (auto wrong = wrong_with(spec.shutdown->time, "its shutdown time"); !wrong.empty())
      return named() + wrong;
  if (auto wrong = wrong_with(spec.start_deadline, "its start_deadline"); !wrong.empty())
    return named() + wrong;
  if (auto wrong = wrong_with(spec.handler_limit, "its handler_limit"); !wrong.empty())
    return named() + wrong;
  if (auto wrong = wrong_with(spec.back_off); !wrong.empty()) return named() + wrong;
  return {};
}

}  // namespace posthorn

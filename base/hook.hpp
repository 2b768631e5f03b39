// A hook runs around each turn, step and client call. See docs/services/errors-and-hooks.md.
//
//   service.hook([](posthorn::hook_info& info) -> posthorn::hook_end {
//     const auto begun = std::chrono::steady_clock::now();
//     return [begun, actor = info.actor](std::string_view failure) { record(actor, begun, failure); };
//   });
//
// Threads   a hook runs on many threads at once. Both of its parts run on the thread of the code. The end of a client's
//           call runs on any thread, and must not block.
// Errors    an exception from the first part fails the work before it begins. One from the end is only logged.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

// The kinds of work that a hook surrounds. A `workflow` is the code of a run between two waits.
enum class hook_type : std::uint8_t { turn, query, workflow, step, activity, call };

// Describes the work that is about to begin.
struct hook_info {
  hook_type type = hook_type::turn;  // the kind of work
  std::string actor{};               // "kind/id", or the queue or exchange of a call
  std::string name{};                // the message's type, or the name of the step or activity
  std::uint32_t attempts = 0;        // the number of earlier attempts
  bool is_replay = false;            // The workflow's code repeats what it has done before.
  std::string traceparent{};         // The W3C trace context, or empty. A hook may set that of a call.
};

// Runs after the work. The reason is empty after a success.
using hook_end = std::function<void(std::string_view failure)>;
// Runs before the work, and returns its end, which may be null.
using hook = std::function<hook_end(hook_info&)>;

namespace detail {

// The hooks that have begun for one piece of work.
class open_hooks {
public:
  // Throws what a hook throws, after the earlier ones have ended.
  open_hooks(const std::vector<hook>& hooks, hook_info& info);
  // The last hook ends first.
  void end(std::string_view failure) noexcept;

private:
  std::vector<hook_end> ends_;
};

// `work` throws, or returns the reason of its failure, or an empty string.
void run_with_hooks(const std::vector<hook>& hooks, hook_info info, const std::function<std::string()>& work);

}  // namespace detail
}  // namespace posthorn

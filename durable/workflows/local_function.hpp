// The function of a local step or of an undo, in C++. It owns its arguments, so it may outlive the run's coroutines.
//
// Threads   any. A retry may call a function while an attempt that has timed out still runs.
#pragma once

#include "durable/workflows/step.hpp"

#include <functional>
#include <map>
#include <memory>
#include <mutex>

namespace posthorn {
struct running_call;
}

namespace posthorn::workflows {

// `undone` is the result of the step that the function undoes, or null. The result is null if the function returns nothing.
using local_function = std::function<value_ptr(running_call& call, const value_ptr& undone)>;
using function_ptr = std::shared_ptr<const local_function>;

// These two make the digest of a function's arguments. `message` is a Cap'n Proto struct.
[[nodiscard]] std::uint64_t hash_with_bytes(std::uint64_t hash, std::string_view bytes);
[[nodiscard]] std::uint64_t content_hash(const value& message);

// The functions that the code of one execution has given, by their steps.
class function_table {
public:
  void add(std::uint32_t step, function_ptr function) {
    const std::lock_guard guard{mutex_};
    functions_[step] = std::move(function);
  }
  // Returns null if the code has not reached the step.
  [[nodiscard]] function_ptr find(std::uint32_t step) const {
    const std::lock_guard guard{mutex_};
    const auto found = functions_.find(step);
    return found != functions_.end() ? found->second : nullptr;
  }

private:
  mutable std::mutex mutex_;
  std::map<std::uint32_t, function_ptr> functions_;
};

}  // namespace posthorn::workflows

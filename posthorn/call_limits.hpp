// Call limits bound the attempts of an activity or a step in the whole cluster. See
// docs/services/call-limits.md.
//
//   posthorn::call_limits limits{node};
//   auto declared = limits.set_if_missing("card", {.at_once = 5, .per_key = {.rate = 2}});
//
// Ownership   it refers to its node, which may also be a test node or a test cluster.
// Threads     each function waits for the node, so no actor may call it.
// Errors      `refused` if an argument is invalid or the limit does not exist. After other errors, a change may be stored.
#pragma once

#include "posthorn/standard.hpp"

#include "base/result.hpp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

// The bounds for each key of a limit. The fields mean the same as in `call_limit`.
struct key_limit {
  std::optional<std::uint32_t> at_once{};  // nullopt: no bound
  std::optional<std::uint32_t> rate{};     // nullopt: no bound
  std::chrono::milliseconds period{1000};  // that of `rate`
};

// The definition of a limit.
struct call_limit {
  std::optional<std::uint32_t> at_once{};   // attempts that may run at a time
  std::optional<std::uint32_t> rate{};      // attempts that may start within any `period`
  std::chrono::milliseconds period{1000};   // that of `rate`
  key_limit per_key{};                      // applies in addition
  std::chrono::milliseconds lease{15'000};  // The permits of a failed node are free after this time.
  std::optional<bool> is_paused{};          // nullopt leaves a pause as it is
};

// A limit with its current calls.
struct call_limit_status {
  // The calls with one `limit_key`.
  struct key_status {
    std::string key{};          // empty for the calls without a key
    std::uint64_t running = 0;  // attempts that hold a permit
    std::uint64_t waiting = 0;  // calls that wait for one
  };

  std::string name{};                     // that of an activity or a step, unless calls choose it
  call_limit limit{};                     // its definition
  std::uint64_t running = 0;              // attempts that hold a permit
  std::uint64_t waiting = 0;              // calls that wait for one
  std::uint64_t started = 0;              // permits so far
  std::uint64_t expired = 0;              // permits whose lease was not renewed
  std::vector<key_status> keys{};         // at most 100, in order
  std::optional<std::string> next_key{};  // Pass it to `get` for further keys.
};

// Sets and reads the call limits of a node's cluster.
class call_limits {
public:
  // The node must outlive this object.
  template <class Node>
  requires requires(Node& node) { node.control("", ""); }
  explicit call_limits(Node& node)
      : control_{[&node](std::string_view operation, std::string_view json) {
          return node.control(operation, json);
        }} {}

  // Creates the limit, or replaces its bounds.
  [[nodiscard]] result<void> set(std::string_view name, const call_limit& limit) const;
  // Only creates it, so that a program's start does not undo an operator's change.
  [[nodiscard]] result<void> set_if_missing(std::string_view name, const call_limit& limit) const;
  // Lets no further attempt start. Creates the limit if it is missing.
  [[nodiscard]] result<void> pause(std::string_view name) const;
  // Ends a pause.
  [[nodiscard]] result<void> resume(std::string_view name) const;
  // Deletes the limit. Its waiting calls start.
  [[nodiscard]] result<void> remove(std::string_view name) const;
  // Returns the limit with a page of its keys.
  [[nodiscard]] result<call_limit_status> get(std::string_view name,
                                              const std::optional<std::string>& after_key = {}) const;
  // Returns all limits, without their keys.
  [[nodiscard]] result<std::vector<call_limit_status>> list() const;

private:
  std::function<result<std::string>(std::string_view, std::string_view)> control_;
};

}  // namespace posthorn

// Checks before a deploy whether this program's workflows can continue the runs that exist, and whether its kinds can
// read the stored states. See docs/services/workflow-changes.md and docs/services/stored-state.md.
//
//   const auto report = posthorn::check_runs("http://localhost:15672", orders());   // or the name of a file
//   std::cout << report.text();
//   return report.passed() ? 0 : 1;
//
// Threads   blocks the caller, on whose thread the workflows run. It needs no node, and their steps have no effect.
#pragma once

#include "posthorn/standard.hpp"

#include "posthorn/additions.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

// Defined in posthorn/stored_states.hpp.
class stored_states;

// The outcome of a check of stored states.
struct state_check_report {
  // States of one kind that have a reason in common.
  struct finding {
    std::string actor;      // "kind/id" of the first
    std::string reason;     // one sentence about the first
    std::size_t count = 1;  // the number of states
  };

  bool was_made = false;                // It is false if the states of no kind could be read.
  std::size_t passed_count = 0;         // the states that the code accepts
  std::size_t failed_count = 0;         // the states that it refuses, or that could not be read
  std::vector<finding> failures{};      // up to 100 reasons for those
  std::vector<finding> warnings{};      // states that were checked without fields that the schema lacks
  std::vector<std::string> left_out{};  // a sentence for each part that was not checked
};

// The outcome of a check.
struct deploy_report {
  // A run that has not passed, or that has a warning.
  struct finding {
    std::string run;     // "kind/id"
    std::string reason;  // one sentence
  };
  // Counts open runs by the number that `workflow::version` has for them.
  using version_counts = std::map<std::uint32_t, std::size_t>;

  std::size_t passed_count = 0;      // the runs that would go on
  std::vector<finding> stopping{};   // the runs that would stop
  std::vector<finding> unchecked{};  // the runs that could not be read, or whose workflow the program lacks
  std::string failure{};             // the reason if the check could not be completed
  // The keys are the workflow and the name of the guard.
  std::map<std::string, std::map<std::string, version_counts>> versions{};
  std::vector<finding> warnings{};  // the runs that would go on, although the code differs from their past
  state_check_report states{};      // It is empty after a check of runs alone.
  bool has_runs = true;             // It is false after a check of states alone.

  // Returns true if all runs were read, no run would stop, and no state has failed.
  [[nodiscard]] bool passed() const noexcept {
    return stopping.empty() && unchecked.empty() && failure.empty() && states.failed_count == 0;
  }
  // Returns a line for each finding and each guard, and a summary.
  [[nodiscard]] std::string text() const;
};

namespace detail {

enum class check_scope : std::uint8_t { runs, states, both };

[[nodiscard]] deploy_report check_source(const std::string& source, const additions& program,
                                         check_scope scope);
[[nodiscard]] deploy_report check_export(std::string_view text, const additions& program, check_scope scope);
[[nodiscard]] deploy_report check_stored(const stored_states& source, const additions& program);

}  // namespace detail

// `source` is a file of `posthorn workflows export`, "-" for standard input, or "http[s]://[USER:PASSWORD@]HOST:PORT"
// for the open runs of a cluster. `parts` are those of `node::add`.
template <detail::addable... Parts>
[[nodiscard]] deploy_report check_runs(const std::string& source, const Parts&... parts) {
  return detail::check_source(source, detail::collect(parts...), detail::check_scope::runs);
}

// The same for the contents of such a file, or the result of `export_run`.
template <detail::addable... Parts>
[[nodiscard]] deploy_report check_exported_runs(std::string_view text, const Parts&... parts) {
  return detail::check_export(text, detail::collect(parts...), detail::check_scope::runs);
}

// Runs the migrations, indexes and lists of these kinds on stored states. `source` is a file of exported actors, "-" or a URL.
template <detail::addable... Parts>
[[nodiscard]] deploy_report check_states(const std::string& source, const Parts&... parts) {
  return detail::check_source(source, detail::collect(parts...), detail::check_scope::states);
}

// The same for the states of a node, a client or a test node.
template <detail::addable... Parts>
[[nodiscard]] deploy_report check_states(const stored_states& source, const Parts&... parts) {
  return detail::check_stored(source, detail::collect(parts...));
}

// The same for the contents of such a file.
template <detail::addable... Parts>
[[nodiscard]] deploy_report check_exported_states(std::string_view text, const Parts&... parts) {
  return detail::check_export(text, detail::collect(parts...), detail::check_scope::states);
}

}  // namespace posthorn

// Checks before a deploy whether this program's workflows can continue the runs that exist.
// See docs/services/workflow-changes.md.
//
//   const auto report = posthorn::check_runs("http://localhost:15672", orders());   // or the name of a file
//   std::cout << report.text();
//   return report.passed() ? 0 : 1;
//
// Threads   blocks the caller, on whose thread the workflows run. It needs no node, and their steps have no effect.
#pragma once

#include "posthorn/standard.hpp"

#include "posthorn/slim/additions.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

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
  std::vector<finding> warnings{};  // the runs that may give a wrong result, but would not stop for that

  // Returns true if all runs were read, and none would stop.
  [[nodiscard]] bool passed() const noexcept {
    return stopping.empty() && unchecked.empty() && failure.empty();
  }
  // Returns a line for each finding and each guard, and a summary.
  [[nodiscard]] std::string text() const;
};

namespace detail {

[[nodiscard]] deploy_report check_source(const std::string& source, const additions& program);
[[nodiscard]] deploy_report check_export(std::string_view text, const additions& program);

}  // namespace detail

// `source` is a file of `posthorn workflows export`, "-" for standard input, or "http[s]://[USER:PASSWORD@]HOST:PORT"
// for the open runs of a cluster. `parts` are those of `node::add`.
template <detail::addable... Parts>
[[nodiscard]] deploy_report check_runs(const std::string& source, const Parts&... parts) {
  return detail::check_source(source, detail::collect(parts...));
}

// The same for the contents of such a file, or the result of `export_run`.
template <detail::addable... Parts>
[[nodiscard]] deploy_report check_exported_runs(std::string_view text, const Parts&... parts) {
  return detail::check_export(text, detail::collect(parts...));
}

}  // namespace posthorn

// Exports the open runs of a cluster through its HTTP API, in the format of docs/reference/service-api.md.
//
// Threads   blocks the caller.
#pragma once

#include "base/result.hpp"

#include <cstddef>
#include <functional>
#include <string>
#include <string_view>

namespace posthorn {

// Returns the path of the run "KIND/ID" in the HTTP API.
[[nodiscard]] std::string path_of_run(std::string_view name);

struct open_run_export {
  // Returns the body of a response with the status 200. A 404 has `error_detail::not_found`.
  std::function<result<std::string>(const std::string& path)> get;
  // Takes one or more whole lines.
  std::function<result<void>(std::string_view lines)> write;
  std::size_t run_count = 0, unreadable_count = 0;

  // A run that cannot be read gets a line with the reason. After a failure, runs may be missing.
  [[nodiscard]] result<void> add_workflow(const std::string& kind);
  // Writes the line that marks the export as complete.
  [[nodiscard]] result<void> finish() const;

private:
  [[nodiscard]] result<void> add_run(const std::string& name);
};

}  // namespace posthorn

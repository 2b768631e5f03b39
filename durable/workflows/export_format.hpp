// The format of exported histories: docs/reference/service-api.md. Each line is a page of a history, names a
// run that could not be read, or ends the export.
//
// Threads   plain values.
#pragma once

#include "base/result.hpp"
#include "durable/workflows/step.hpp"

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::workflows {

struct exported_run {
  std::string name{}, state{};
  std::string execution{};  // A history only grows while this stays the same.
  std::vector<history_entry> entries{};
  std::string failure{};  // If it is set, the run could not be read, and has only a name.
};

[[nodiscard]] bool is_open_state(std::string_view state);

// Returns the page that starts with the entry `from`, as JSON on one line. It ends after about `size` bytes.
[[nodiscard]] std::string history_page(const exported_run& run, std::size_t from,
                                       std::size_t size = std::size_t{4} << 20);
[[nodiscard]] std::string end_of_export(std::size_t run_count);

// Joins the replies to `requests::history_type` into the export of one run.
class page_collector {
public:
  // Returns the body of the next query.
  [[nodiscard]] std::string query() const;
  // Returns true after the last page.
  [[nodiscard]] result<bool> add(std::string_view page);
  [[nodiscard]] bool is_open() const { return is_open_state(state_); }
  [[nodiscard]] std::string take_export() { return std::move(text_ += end_of_export(1)); }

private:
  std::string text_, execution_, state_;
  std::uint64_t next_ = 0;
  unsigned start_count_ = 0;
};

// Reads one export, or several that were concatenated. It keeps one run at a time, and is useless after an error.
// It checks the order of the entries, but not the contents of their values.
class export_reader {
public:
  static constexpr std::size_t run_size_max = std::size_t{512} << 20;

  // Returns a run if this line completes one.
  [[nodiscard]] result<std::optional<exported_run>> add_line(std::string_view line);
  // Fails if the lines so far are not a whole export.
  [[nodiscard]] result<void> finish() const;

private:
  [[nodiscard]] std::optional<exported_run> read_line(std::string_view line);

  exported_run run_;
  std::size_t line_count_ = 0, run_count_ = 0, run_size_ = 0;
  bool has_ended_ = false;
};

}  // namespace posthorn::workflows

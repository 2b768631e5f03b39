// Finds the work that a workflow's code has never awaited, and the failures that it has never read.
//
// Both become certain when the code drops its last reference, so destructors add them. The execution that runs on
// this thread collects them. Nothing is collected outside of its code, such as when a run leaves memory.
//
// Threads   the handler's.
#pragma once

#include <cstddef>
#include <string>
#include <utility>
#include <vector>

namespace posthorn::workflows {

// A place in the program's source.
struct source_line {
  const char* file = nullptr;  // null if the place is unknown
  unsigned number = 0;
  const char* function = nullptr;

  // As a default argument, this is the line of the call. clang 14 lacks std::source_location.
  [[nodiscard]] static constexpr source_line here(const char* file = __builtin_FILE(),
                                                  unsigned number = __builtin_LINE(),
                                                  const char* function = __builtin_FUNCTION()) noexcept {
    return {file, number, function};
  }
  // Returns " at FILE:LINE", or an empty string.
  [[nodiscard]] std::string in_words() const;
  // Returns a frame for base/stack_trace.hpp, or an empty string. The remark follows the function's name.
  [[nodiscard]] std::string as_frame(const char* remark = "") const;
};

// An execution keeps at most this many oversights, and as many warnings.
inline constexpr std::size_t oversights_max = 32;

struct oversight {
  std::string text;         // It contains no data of the run.
  std::string exception{};  // the message of a bug; empty for any other oversight
};

// Collects the oversights of this thread while it exists.
class oversight_scope {
public:
  explicit oversight_scope(std::vector<oversight>& to) noexcept;
  ~oversight_scope();
  oversight_scope(const oversight_scope&) = delete;
  oversight_scope& operator=(const oversight_scope&) = delete;

  // Returns true if an oversight that is not a bug would count. Code that unwinds cannot finish its work.
  [[nodiscard]] static bool is_collecting() noexcept;
  static void add(oversight found);
  [[nodiscard]] static std::size_t count() noexcept;
  // Erases the oversights since `count()` was `first`, except for bugs.
  static void excuse_since(std::size_t first) noexcept;

private:
  std::vector<oversight>* const outer_;
};

// A failure or an exception. It becomes an oversight unless the code reads it before its last owner ends.
class unread_failure {
public:
  explicit unread_failure(oversight what) : what_{std::move(what)} {}
  ~unread_failure() { report(); }
  unread_failure(const unread_failure&) = delete;
  unread_failure& operator=(const unread_failure&) = delete;

  [[nodiscard]] bool is_bug() const noexcept { return !what_.exception.empty(); }
  void mark_read() noexcept { is_read_ = true; }
  // Adds the oversight now, unless the code has read the failure.
  void report();

private:
  oversight what_;
  bool is_read_ = false;
};

}  // namespace posthorn::workflows

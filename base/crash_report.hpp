// Prints the backtrace of a crash to standard error, from a signal handler.
//
// The heap, the stack or any lock may be broken then, and standard error may block. So a forked copy of the process
// makes the report, with a time limit for each step. After a step that hangs or crashes, it prints what it has.
//
// Threads   async-signal-safe.
// Limits    64 frames, the innermost; 10 s.
#pragma once

#include <chrono>
#include <csignal>
#include <string_view>

namespace posthorn {

inline constexpr std::chrono::seconds crash_report_time_max{10};

// Prints the heading, and then the frames that the signal has interrupted. `about` and `context` are the arguments of
// the signal handler. The heading ends with a line break.
void print_crash_report(std::string_view heading, const siginfo_t& about, void* context) noexcept;

// Prints only the heading, unless standard error is full or closed.
void print_crash_heading(std::string_view heading) noexcept;

}  // namespace posthorn

// Records which message a thread was handling when it received a fatal signal: a bad memory access, a stack overflow, an
// arithmetic error, an illegal instruction, or `abort`.
//
// The signal handler appends a crash_record to a file, and prints the message and a backtrace. In a worker it only
// prints. Then it passes the signal to the handler that was installed before it, so core dumps, sanitizers and crash
// reporters work as they would without it.
//
// Threads   the signal handlers belong to the process; a mark belongs to the thread that creates it.
#pragma once

#include "mailbox/message/envelope.hpp"
#include "mailbox/message/ids.hpp"

#include <string_view>

namespace posthorn {

struct data_key;

// Installs the signal handlers. Only the first call in a process has an effect.
void watch_fatal_signals();

// Marks the calling thread for as long as it exists. The first one on a thread gives it an alternate signal stack.
class message_in_progress {
public:
  // All of these outlive the mark.
  struct description {
    const char* file;           // receives the record
    std::string_view receiver;  // "actor 'order/7'"
    std::string_view type;
    const envelope& message;
    sequence at;
    const data_key* key = nullptr;  // for the fingerprint
  };

  explicit message_in_progress(const description& what);
  ~message_in_progress();
  message_in_progress(const message_in_progress&) = delete;
  message_in_progress& operator=(const message_in_progress&) = delete;

  // Returns true if the calling thread is marked. Async-signal-safe.
  [[nodiscard]] static bool exists() noexcept;

private:
  const description what_;
  const description* outer_;
};

// The same for a thread of a worker, which has no file for records: its node counts the crashes.
class task_in_progress {
public:
  // All of these outlive the mark.
  struct description {
    std::string_view actor;   // "order/7"
    std::string_view task;    // "turns"
    std::string_view type{};  // empty unless a message is being handled
  };

  explicit task_in_progress(const description& what);
  ~task_in_progress();
  task_in_progress(const task_in_progress&) = delete;
  task_in_progress& operator=(const task_in_progress&) = delete;

private:
  const description what_;
  const description* outer_;
};

// Returns "SIGSEGV" and the like. Async-signal-safe.
[[nodiscard]] std::string_view fatal_signal_name(int signal) noexcept;

}  // namespace posthorn

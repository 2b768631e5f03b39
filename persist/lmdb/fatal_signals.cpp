#include "persist/lmdb/fatal_signals.hpp"

#include "base/crash_report.hpp"
#include "persist/lmdb/crash_record.hpp"
#include "persist/lmdb/lock_file.hpp"

#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstddef>
#include <cstdint>
#include <ctime>
#include <initializer_list>
#include <memory>
#include <mutex>
#include <utility>

namespace posthorn {

namespace {

struct fatal_signal {
  int number;
  std::string_view name;
};
constexpr std::array<fatal_signal, 6> fatal_signals{{{SIGSEGV, "SIGSEGV"},
                                                     {SIGBUS, "SIGBUS"},
                                                     {SIGABRT, "SIGABRT"},
                                                     {SIGFPE, "SIGFPE"},
                                                     {SIGILL, "SIGILL"},
                                                     {SIGTRAP, "SIGTRAP"}}};

std::array<struct sigaction, fatal_signals.size()> previous_fatal_actions{};
thread_local const message_in_progress::description* marked_message = nullptr;
thread_local const task_in_progress::description* marked_task = nullptr;

// After a stack overflow, the signal handler needs another stack. A thread that already has one keeps it.
class signal_stack {
public:
  signal_stack() {
    stack_t current{};
    if (::sigaltstack(nullptr, &current) != 0 || (current.ss_flags & SS_DISABLE) == 0) return;
    memory_ = std::make_unique_for_overwrite<memory>();
    const stack_t own{.ss_sp = memory_->data(), .ss_flags = 0, .ss_size = memory_->size()};
    if (::sigaltstack(&own, nullptr) != 0) memory_.reset();
  }
  ~signal_stack() {
    const stack_t none{.ss_sp = nullptr, .ss_flags = SS_DISABLE, .ss_size = 0};
    if (memory_) ::sigaltstack(&none, nullptr);
  }
  signal_stack(const signal_stack&) = delete;
  signal_stack& operator=(const signal_stack&) = delete;

private:
  // The handler that was installed before ours runs here, too.
  using memory = std::array<std::byte, std::size_t{128} << 10U>;
  std::unique_ptr<memory> memory_;
};

void ensure_signal_stack() { static thread_local const signal_stack stack; }

// The first line of a report. The log cannot be used in a signal handler.
class crash_heading {
public:
  crash_heading(int signal, const message_in_progress::description* message,
                const task_in_progress::description* task) noexcept {
    constexpr std::string_view handled = " while it handled a message of type '";
    add({"posthorn: error: ", fatal_signal_name(signal)});
    if (message != nullptr) {
      add({" in ", message->receiver, handled, message->type, "'"});
    } else if (task == nullptr) {
      add({" outside of any handler"});
    } else if (task->type.empty()) {
      add({" in actor '", task->actor, "' while it ran a task of type '", task->task, "'"});
    } else {
      add({" in actor '", task->actor, "'", handled, task->type, "'"});
    }
    line_[size_++] = '\n';
  }
  [[nodiscard]] std::string_view view() const noexcept { return {line_.data(), size_}; }

private:
  void add(std::initializer_list<std::string_view> parts) noexcept {
    for (const auto part : parts) {
      for (const char c : part.substr(0, part_size_max))
        line_[size_++] = static_cast<unsigned char>(c) < ' ' ? '?' : c;
    }
  }

  // Up to two parts come from outside.
  static constexpr std::size_t part_size_max = 320;
  std::array<char, 3 * part_size_max> line_{};
  std::size_t size_ = 0;
};

void record_crash(int signal, const message_in_progress::description& what) noexcept {
  timespec now{};
  ::clock_gettime(CLOCK_REALTIME, &now);
  crash_record record;
  record.crashed_at = std::int64_t{now.tv_sec} * 1'000'000'000 + now.tv_nsec;
  record.fingerprint = fingerprint_of(what.receiver, what.message, what.key);
  record.at = what.at.value;
  record.signal = static_cast<std::uint8_t>(signal);
  record.receiver.assign(what.receiver);
  record.type.assign(what.type);
  const auto bytes = record.seal();
  if (const int file = ::open(what.file, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600); file >= 0) {
    (void)!::write(file, bytes.data(), bytes.size());
    ::close(file);
  }
}

const struct sigaction& previous_fatal_action(int signal) noexcept {
  std::size_t index = 0;
  while (fatal_signals[index].number != signal) ++index;
  return previous_fatal_actions[index];
}

bool has_previous_handler(int signal) noexcept {
  const auto handler = previous_fatal_action(signal).sa_handler;
  return handler != SIG_DFL && handler != SIG_IGN;
}

void report_crash(int signal, const siginfo_t& about, void* context) noexcept {
  static std::atomic<bool> is_reporting{false}, has_reported{false};
  const auto* const message = std::exchange(marked_message, nullptr);
  const auto* const task = std::exchange(marked_task, nullptr);
  if (message != nullptr) record_crash(signal, *message);
  // Another handler may repair the fault, and do so often. For SIGBUS, that of the lock file is always there.
  const bool may_survive = has_previous_handler(signal);
  if (may_survive && signal != SIGBUS && message == nullptr && task == nullptr) return;
  const crash_heading heading{signal, message, task};
  // A second thread that crashes must not end the process during the report of the first.
  const auto deadline = std::chrono::steady_clock::now() + crash_report_time_max;
  while (is_reporting.exchange(true)) {
    if (std::chrono::steady_clock::now() > deadline) return;
    ::poll(nullptr, 0, 2);
  }
  if (may_survive && has_reported.exchange(true)) {
    print_crash_heading(heading.view());
  } else {
    print_crash_report(heading.view(), about, context);
  }
  if (may_survive) is_reporting = false;
}

void pass_signal_on(int signal, siginfo_t* about, void* context) noexcept {
  const auto& previous = previous_fatal_action(signal);
  if (!has_previous_handler(signal)) {
    // The signal is blocked until this handler returns, so a core dump shows the place of the fault.
    ::sigaction(signal, &previous, nullptr);
    (void)::raise(signal);
    return;
  }
  if ((static_cast<unsigned>(previous.sa_flags) & SA_RESETHAND) != 0) (void)::signal(signal, SIG_DFL);
  if ((previous.sa_flags & SA_SIGINFO) != 0) return previous.sa_sigaction(signal, about, context);
  previous.sa_handler(signal);
}

extern "C" void on_fatal_signal(int signal, siginfo_t* about, void* context) {
  const int kept = errno;
  // A full disk may raise SIGBUS in LMDB's lock file, and the process survives that.
  if (signal != SIGBUS || !waited_for_lock_file(about->si_addr)) {
    // A signal from another process arrives on any thread, and says nothing about that thread's message.
    const bool is_own = about->si_code > 0 || about->si_pid == ::getpid();
    if (is_own) report_crash(signal, *about, context);
    pass_signal_on(signal, about, context);
  }
  errno = kept;
}

}  // namespace

void watch_fatal_signals() {
  static std::mutex mutex;
  static pid_t installed_by = 0;
  const std::lock_guard guard{mutex};
  if (std::exchange(installed_by, ::getpid()) == ::getpid()) return;
  // The lock file's SIGBUS handler does not call ours, so it has to be installed first.
  wait_for_room_in_lock_file();
  struct sigaction action {};
  action.sa_sigaction = on_fatal_signal;
  action.sa_flags = SA_SIGINFO | SA_ONSTACK;
  sigemptyset(&action.sa_mask);
  for (std::size_t i = 0; i < fatal_signals.size(); ++i) {
    struct sigaction current {};
    ::sigaction(fatal_signals[i].number, nullptr, &current);
    if (current.sa_sigaction == on_fatal_signal) continue;  // inherited through fork
    previous_fatal_actions[i] = current;
    ::sigaction(fatal_signals[i].number, &action, nullptr);
  }
}

message_in_progress::message_in_progress(const description& what) : what_{what}, outer_{marked_message} {
  ensure_signal_stack();
  std::atomic_signal_fence(std::memory_order_seq_cst);
  marked_message = &what_;
  std::atomic_signal_fence(std::memory_order_seq_cst);
}

message_in_progress::~message_in_progress() {
  std::atomic_signal_fence(std::memory_order_seq_cst);
  marked_message = outer_;
}

bool message_in_progress::exists() noexcept { return marked_message != nullptr; }

task_in_progress::task_in_progress(const description& what) : what_{what}, outer_{marked_task} {
  ensure_signal_stack();
  std::atomic_signal_fence(std::memory_order_seq_cst);
  marked_task = &what_;
  std::atomic_signal_fence(std::memory_order_seq_cst);
}

task_in_progress::~task_in_progress() {
  std::atomic_signal_fence(std::memory_order_seq_cst);
  marked_task = outer_;
}

std::string_view fatal_signal_name(int signal) noexcept {
  for (const auto& one : fatal_signals) {
    if (one.number == signal) return one.name;
  }
  return "a fatal signal";
}

}  // namespace posthorn

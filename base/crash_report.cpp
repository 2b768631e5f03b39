#include "base/crash_report.hpp"

#ifdef POSTHORN_BACKTRACE_HEADER
#include POSTHORN_BACKTRACE_HEADER
#endif

#include <cxxabi.h>
#include <dlfcn.h>
#include <poll.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <ucontext.h>
#include <unistd.h>
#include <unwind.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <climits>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <span>

namespace posthorn {

// All of this runs in the forked process, which has one thread.
namespace crash_reporter {
namespace {

constexpr std::size_t frames_max = 64;

struct frame {
  std::array<char, 2048> function;
  std::array<char, 512> place;
};

struct {
  std::string_view heading;
  std::array<std::uintptr_t, frames_max + 1> addresses;
  std::size_t address_count, named_count;
  std::array<frame, frames_max> frames;  // an address has a further frame for each inlined call
  std::size_t frame_count;
  bool is_past_handler, is_cut;
  std::atomic<std::size_t> next_step;
} report{};

void run_steps();

void print(std::string_view text) { (void)!::write(STDERR_FILENO, text.data(), text.size()); }

void print_heading() { print(report.heading); }

// No function contains the target of a call through a bad pointer, so the unwinder has to start at the caller.
void leave_bad_call([[maybe_unused]] const siginfo_t& about, [[maybe_unused]] void* context) {
#ifdef __x86_64__
  auto& registers = static_cast<ucontext_t*>(context)->uc_mcontext.gregs;
  if (about.si_signo != SIGSEGV || about.si_code <= 0) return;
  if (registers[REG_RIP] != reinterpret_cast<greg_t>(about.si_addr)) return;
  registers[REG_RIP] = *reinterpret_cast<const greg_t*>(registers[REG_RSP]) - 1;
  registers[REG_RSP] += 8;
#endif
}

_Unwind_Reason_Code add_address(_Unwind_Context* context, void*) {
  int is_interrupted = 0;
  const std::uintptr_t address = _Unwind_GetIPInfo(context, &is_interrupted);
  if (is_interrupted != 0 && !report.is_past_handler) {
    report.is_past_handler = true;
    report.address_count = 0;
  }
  // A return address may belong to the line after the call.
  if (address != 0) report.addresses[report.address_count++] = is_interrupted != 0 ? address : address - 1;
  return report.address_count < report.addresses.size() ? _URC_NO_REASON : _URC_END_OF_STACK;
}

void unwind() { _Unwind_Backtrace(add_address, nullptr); }

// An alternate signal stack is too small to read debug information and to demangle long names.
void continue_on_large_stack() {
  constexpr std::size_t size = std::size_t{8} << 20U;
  static ucontext_t next;
  void* const stack = ::mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (stack == MAP_FAILED || ::getcontext(&next) != 0) return;
  next.uc_stack = {.ss_sp = stack, .ss_flags = 0, .ss_size = size};
  ::makecontext(&next, run_steps, 0);
  ::setcontext(&next);
}

void set_function(frame& one, const char* name) {
  if (name != nullptr) (void)std::snprintf(one.function.data(), one.function.size(), "%s", name);
}

// Returns null if the report is full.
frame* add_frame() {
  report.is_cut = report.frame_count == frames_max;
  return report.is_cut ? nullptr : &report.frames[report.frame_count++];
}

#ifdef POSTHORN_BACKTRACE_HEADER
void ignore_error(void*, const char*, int) {}

backtrace_state* debug_information() {
  static auto* const state = ::backtrace_create_state(nullptr, 0, ignore_error, nullptr);
  return state;
}

void add_source_lines(std::uintptr_t address) {
  const auto add = [](void*, std::uintptr_t, const char* file, int line, const char* function) {
    auto* const one = file != nullptr ? add_frame() : nullptr;
    if (one == nullptr) return 0;
    set_function(*one, function);
    // clang reaches the standard headers by a long detour.
    std::array<char, PATH_MAX> direct{};
    if (file[0] == '/' && std::strstr(file, "/../") != nullptr && ::realpath(file, direct.data()) != nullptr)
      file = direct.data();
    (void)std::snprintf(one->place.data(), one->place.size(), line != 0 ? "%s:%d" : "%s", file, line);
    return 0;
  };
  if (debug_information() != nullptr)
    ::backtrace_pcinfo(debug_information(), address, add, ignore_error, nullptr);
}

// The symbol table has the scope and the parameters, which minimal debug information lacks.
void name_by_symbol(frame& one, std::uintptr_t address) {
  const auto set = [](void* to, std::uintptr_t, const char* name, std::uintptr_t, std::uintptr_t) {
    set_function(*static_cast<frame*>(to), name);
  };
  if (debug_information() != nullptr)
    ::backtrace_syminfo(debug_information(), address, set, ignore_error, &one);
}
#else
void add_source_lines(std::uintptr_t) {}
void name_by_symbol(frame&, std::uintptr_t) {}
#endif

// `addr2line` takes this file and offset.
void add_offset(std::uintptr_t address) {
  auto* const one = add_frame();
  if (one == nullptr) return;
  Dl_info found{};
  const bool is_found = ::dladdr(reinterpret_cast<void*>(address), &found) != 0;
  set_function(*one, found.dli_sname);
  (void)std::snprintf(one->place.data(), one->place.size(), "%s+0x%zx", is_found ? found.dli_fname : "",
                      address - reinterpret_cast<std::uintptr_t>(found.dli_fbase));
}

void find_names() {
  for (; report.named_count < report.address_count; ++report.named_count) {
    const auto address = report.addresses[report.named_count];
    const auto count_before = report.frame_count;
    add_source_lines(address);
    if (report.frame_count == count_before) add_offset(address);
    if (report.is_cut) return;
    name_by_symbol(report.frames[report.frame_count - 1], address);
  }
}

// This is the only step that needs the heap.
void demangle_names() {
  for (auto& one : std::span{report.frames}.first(report.frame_count)) {
    if (std::string_view{one.function.data()}.starts_with("_Z"))
      set_function(one, abi::__cxa_demangle(one.function.data(), nullptr, nullptr, nullptr));
  }
}

void print_frames() {
  constexpr int name_size_max = 300;
  std::array<char, 1024> line{};
  for (const auto& one : std::span{report.frames}.first(report.frame_count)) {
    const char* const name = one.function[0] != '\0' ? one.function.data() : "??";
    (void)std::snprintf(line.data(), line.size(), "    at %.*s%s (%s)\n", name_size_max, name,
                        std::strlen(name) > name_size_max ? "..." : "", one.place.data());
    print(line.data());
  }
  if (report.is_cut) return print("    at ...\n");
  for (auto at = report.named_count; at < report.address_count; ++at) {
    (void)std::snprintf(line.data(), line.size(), "    at ?? (0x%zx)\n", report.addresses[at]);
    print(line.data());
  }
}

struct step {
  void (*run)();
  unsigned seconds_max;
};
constexpr std::array<step, 6> steps{{{print_heading, 1},
                                     {unwind, 1},
                                     {continue_on_large_stack, 1},
                                     {find_names, 5},
                                     {demangle_names, 1},
                                     {print_frames, 1}}};

// It never returns. AddressSanitizer would warn of an exit from a stack that it does not know.
[[gnu::no_sanitize_address]] void run_steps() {
  while (report.next_step < steps.size()) {
    const auto& one = steps[report.next_step++];
    ::alarm(one.seconds_max);
    one.run();
  }
  ::_exit(0);
}

void skip_steps_that_fail() {
  sigset_t blocked{};
  ::sigfillset(&blocked);
  struct sigaction action {};
  action.sa_handler = [](int) { run_steps(); };
  action.sa_flags = SA_NODEFER;
  for (const int signal : {SIGALRM, SIGSEGV, SIGBUS, SIGABRT, SIGFPE, SIGILL, SIGTRAP}) {
    ::sigaction(signal, &action, nullptr);
    ::sigdelset(&blocked, signal);
  }
  ::pthread_sigmask(SIG_SETMASK, &blocked, nullptr);
}

void run(std::string_view heading, const siginfo_t& about, void* context) {
  // This process must not keep the node's sockets and file locks from its successor.
  ::prctl(PR_SET_PDEATHSIG, SIGKILL);
  ::close_range(STDERR_FILENO + 1, ~0U, 0);
  ::close(STDOUT_FILENO);  // ThreadSanitizer would flush its buffer a second time
  report.heading = heading;
  skip_steps_that_fail();
  leave_bad_call(about, context);
  run_steps();
}

}  // namespace
}  // namespace crash_reporter

void print_crash_report(std::string_view heading, const siginfo_t& about, void* context) noexcept {
  // `fork` would wait for the locks of malloc.
  const pid_t reporter = ::_Fork();
  if (reporter < 0) return print_crash_heading(heading);
  if (reporter == 0) return crash_reporter::run(heading, about, context);
  const auto deadline = std::chrono::steady_clock::now() + crash_report_time_max;
  while (::waitpid(reporter, nullptr, WNOHANG) == 0) {
    if (std::chrono::steady_clock::now() > deadline) return (void)::kill(reporter, SIGKILL);
    ::poll(nullptr, 0, 2);
  }
}

void print_crash_heading(std::string_view heading) noexcept {
  pollfd output{.fd = STDERR_FILENO, .events = POLLOUT, .revents = 0};
  if (::poll(&output, 1, 0) == 1 && output.revents == POLLOUT)
    (void)!::write(STDERR_FILENO, heading.data(), heading.size());
}

}  // namespace posthorn

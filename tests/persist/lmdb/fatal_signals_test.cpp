#include "persist/lmdb/fatal_signals.hpp"

#include "tests/persist/crashed_process.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>

#include <fcntl.h>
#include <sys/mman.h>

#include <latch>
#include <stdexcept>
#include <thread>

// A sanitizer reports some of these faults before they happen, and replaces malloc.
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#define FATAL_SIGNALS_TEST_IS_SANITIZED
#elif defined(__has_feature)
#if __has_feature(address_sanitizer) || __has_feature(thread_sanitizer)
#define FATAL_SIGNALS_TEST_IS_SANITIZED
#endif
#endif

namespace fatal_signals_test {

using namespace posthorn;
using Catch::Matchers::ContainsSubstring;
using Catch::Matchers::StartsWith;

char* closed_page() {
  return static_cast<char*>(::mmap(nullptr, 1, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0));
}

constexpr int line_of_write = __LINE__ + 1;
void write_to(volatile char* place) { *place = 1; }

void bad_access() { write_to(closed_page()); }

void in_task(const std::function<void()>& code) {
  watch_fatal_signals();
  std::thread{[&code] {
    const task_in_progress mark{{.actor = "order/\n7", .task = "turns", .type = "Place"}};
    code();
  }}.join();
}

TEST_CASE("a crash outside of a handler prints the signal", "[fatal_signals]") {
  const auto signal = GENERATE(SIGSEGV, SIGBUS, SIGABRT, SIGFPE, SIGILL);
  const crashed_process child{[signal] {
    watch_fatal_signals();
    (void)std::raise(signal);
  }};
  CHECK(child.end == -signal);
  CHECK_THAT(child.output, StartsWith("posthorn: error: " + std::string{fatal_signal_name(signal)} +
                                      " outside of any handler\n"));
}

TEST_CASE("the program's own signal handler runs after the report", "[fatal_signals]") {
  const crashed_process child{[] {
    (void)std::signal(SIGSEGV, [](int) { std::_Exit(7); });
    in_task(bad_access);
  }};
  CHECK(child.end == 7);
  CHECK_THAT(child.output, ContainsSubstring("SIGSEGV in actor"));
}

#ifndef FATAL_SIGNALS_TEST_IS_SANITIZED

int recurse(int depth) { return depth < 0 ? 0 : recurse(depth + 1) + 1; }

void overflow_stack() { (void)recurse(0); }

void call_null() {
  void (*volatile function)() = nullptr;
  function();
}

void read_beyond_file() {
  write_to(static_cast<char*>(::mmap(nullptr, 1, PROT_WRITE, MAP_SHARED, ::memfd_create("empty", 0), 0)));
}

void throw_uncaught() { throw std::runtime_error{"uncaught"}; }

void free_twice() {
  void* volatile block = std::malloc(5000);
  [[maybe_unused]] void* volatile next = std::malloc(5000);
  std::free(block);
  std::free(block);
}

TEST_CASE("a crash prints the actor, the message and the function", "[fatal_signals]") {
  struct way {
    void (*crash)();
    int signal;
    const char* function;
  };
  const auto how = GENERATE(way{bad_access, SIGSEGV, "at fatal_signals_test::bad_access()"},
                            way{overflow_stack, SIGSEGV, "at fatal_signals_test::recurse(int)"},
                            way{read_beyond_file, SIGBUS, "at fatal_signals_test::read_beyond_file()"},
                            way{throw_uncaught, SIGABRT, "at fatal_signals_test::throw_uncaught()"});
  const crashed_process child{[&how] { in_task(how.crash); }};
  CHECK(child.end == -how.signal);
  CHECK_THAT(child.output,
             ContainsSubstring("posthorn: error: " + std::string{fatal_signal_name(how.signal)} +
                               " in actor 'order/?7' while it handled a message of type 'Place'\n    at "));
  CHECK_THAT(child.output, ContainsSubstring(how.function));
  CHECK(child.output.ends_with("    at ...\n") == (how.crash == overflow_stack));
}

TEST_CASE("a crash inside of malloc prints its backtrace", "[fatal_signals]") {
  const crashed_process child{[] {
    watch_fatal_signals();
    // Once a process has had a second thread, glibc holds the lock of the heap while it aborts.
    std::thread{[] {}}.join();
    free_twice();
  }};
  CHECK(child.end == -SIGABRT);
  CHECK_THAT(child.output, ContainsSubstring("free_twice"));
}

TEST_CASE("a backtrace starts at the line of the fault", "[fatal_signals]") {
  const crashed_process child{[] { in_task(bad_access); }};
  const auto start = child.output.find('\n') + 1;
  const auto first = child.output.substr(start, child.output.find('\n', start) - start);
  CHECK_THAT(first, StartsWith("    at fatal_signals_test::write_to(char volatile*) ("));
  // A build without debug information prints an offset.
  if (first.find("+0x") == std::string::npos)
    CHECK_THAT(first, ContainsSubstring("fatal_signals_test.cpp:" + std::to_string(line_of_write) + ")"));
}

#ifdef __x86_64__
TEST_CASE("a call through a null pointer prints its caller", "[fatal_signals]") {
  const crashed_process child{[] { in_task(call_null); }};
  CHECK(child.end == -SIGSEGV);
  CHECK_THAT(child.output, ContainsSubstring("'Place'\n    at fatal_signals_test::call_null()"));
}
#endif

TEST_CASE("threads that crash together print one whole report", "[fatal_signals]") {
  const crashed_process child{[] {
    std::latch ready{2};
    const auto crash = [&ready] {
      ready.arrive_and_wait();
      bad_access();
    };
    const std::jthread other{[&crash] { in_task(crash); }};
    in_task(crash);
  }};
  CHECK(child.end == -SIGSEGV);
  CHECK(child.output.rfind("posthorn: error") == 0);
  CHECK_THAT(child.output, ContainsSubstring("bad_access()"));
}

TEST_CASE("a crash ends the process with its signal if standard error is full or closed", "[fatal_signals]") {
  const bool is_full = GENERATE(true, false);
  const crashed_process child{[is_full] {
    std::array<int, 2> ends{};
    if (::pipe2(ends.data(), O_NONBLOCK) != 0) return;
    while (is_full && ::write(ends[1], "x", 1) == 1) continue;
    ::fcntl(ends[1], F_SETFL, 0);
    if (!is_full) ::close(ends[0]);
    ::dup2(ends[1], STDERR_FILENO);
    in_task(bad_access);
  }};
  CHECK(child.end == -SIGSEGV);
}

TEST_CASE("faults that the program's own handler repairs print at most one backtrace", "[fatal_signals]") {
  const crashed_process child{[] {
    static char* const page = closed_page();
    (void)std::signal(SIGSEGV, [](int) { ::mprotect(page, 1, PROT_WRITE); });
    const auto fault = [] {
      ::mprotect(page, 1, PROT_NONE);
      write_to(page);
    };
    watch_fatal_signals();
    fault();
    in_task(fault);
    in_task(fault);
  }};
  CHECK(child.end == 0);
  CHECK_THAT(child.output, StartsWith("posthorn: error: SIGSEGV in actor"));
  CHECK_THAT(child.output, ContainsSubstring("write_to"));
  CHECK(child.output.ends_with("'Place'\n"));
}

#endif

}  // namespace fatal_signals_test

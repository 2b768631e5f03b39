// Runs code that is meant to crash in a child process, and collects its standard error.
#pragma once

#include <catch2/catch_test_macros.hpp>

#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <cstdlib>
#include <functional>
#include <string>

namespace posthorn {

struct crashed_process {
  explicit crashed_process(const std::function<void()>& code) {
    std::array<int, 2> ends{};
    REQUIRE(::pipe(ends.data()) == 0);
    const auto child = ::fork();
    REQUIRE(child >= 0);
    if (child == 0) run(code, ends[1]);
    ::close(ends[1]);
    std::array<char, 4096> piece{};
    for (ssize_t size = 0; (size = ::read(ends[0], piece.data(), piece.size())) > 0;)
      output.append(piece.data(), static_cast<std::size_t>(size));
    ::close(ends[0]);
    int status = 0;
    REQUIRE(::waitpid(child, &status, 0) == child);
    end = WIFEXITED(status) ? WEXITSTATUS(status) : -WTERMSIG(status);
  }

  int end = 0;  // the exit code, or the negative number of the signal
  std::string output;

private:
  static void run(const std::function<void()>& code, int error_output) noexcept {
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);
    const rlimit no_core{0, 0};
    ::setrlimit(RLIMIT_CORE, &no_core);
    ::dup2(error_output, STDERR_FILENO);
    // Catch2's handlers would report the crash as a failure of the test.
    for (const int signal : {SIGSEGV, SIGBUS, SIGABRT, SIGFPE, SIGILL, SIGALRM})
      (void)std::signal(signal, SIG_DFL);
    ::alarm(60);  // ends a process that hangs
    code();
    std::_Exit(0);
  }
};

}  // namespace posthorn

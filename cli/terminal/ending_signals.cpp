#include "cli/terminal/ending_signals.hpp"

#include <unistd.h>

#include <csignal>
#include <initializer_list>

namespace posthorn {
namespace {

void end(int signal) {
  // A shell sees that it was the signal. Of the first process of a container, this line ends nothing, and the next does.
  std::signal(signal, SIG_DFL);
  ::raise(signal);
  sigset_t held;
  ::sigemptyset(&held);
  ::sigaddset(&held, signal);
  ::sigprocmask(SIG_UNBLOCK, &held, nullptr);
  ::_exit(128 + signal);
}

}  // namespace

void end_on(int signal) noexcept { std::signal(signal, end); }

void end_on_signals() {
  for (const int signal : {SIGINT, SIGTERM, SIGHUP}) {
    // Signals that nohup has switched off stay so.
    if (std::signal(signal, end) == SIG_IGN) std::signal(signal, SIG_IGN);
  }
}

}  // namespace posthorn

#include "cli/terminal/password_prompt.hpp"

#include "base/password_text.hpp"
#include "cli/terminal/terminal.hpp"

#include <poll.h>
#include <termios.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <iostream>
#include <string_view>

namespace posthorn {
namespace {

volatile std::sig_atomic_t ending_signal = 0;

void remember(int signal) { ending_signal = signal; }

// A terminal that does not show what is typed. While it stands, signals come in `wait` only, and only end that.
class silent_terminal {
public:
  silent_terminal() {
    ending_signal = 0;
    sigset_t held;
    ::sigemptyset(&held);
    for (const int signal : signals) ::sigaddset(&held, signal);
    ::sigprocmask(SIG_BLOCK, &held, &mask_);
    struct sigaction waking {};
    waking.sa_handler = remember;
    for (std::size_t i = 0; i < signals.size(); ++i) ::sigaction(signals[i], &waking, &before_[i]);
    is_changed_ = ::tcgetattr(STDIN_FILENO, &shown_) == 0;
    auto silent = shown_;
    silent.c_lflag &= ~static_cast<tcflag_t>(ECHO);
    silent.c_lflag |= ECHONL;
    if (is_changed_) ::tcsetattr(STDIN_FILENO, TCSAFLUSH, &silent);
  }
  ~silent_terminal() {
    if (is_changed_) ::tcsetattr(STDIN_FILENO, TCSAFLUSH, &shown_);
    for (std::size_t i = 0; i < signals.size(); ++i) ::sigaction(signals[i], &before_[i], nullptr);
    ::sigprocmask(SIG_SETMASK, &mask_, nullptr);
  }
  void wait() const {
    pollfd typed{STDIN_FILENO, POLLIN, 0};
    ::ppoll(&typed, 1, nullptr, &mask_);
  }
  silent_terminal(const silent_terminal&) = delete;
  silent_terminal& operator=(const silent_terminal&) = delete;

private:
  static constexpr std::array<int, 5> signals{SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGTSTP};

  std::array<struct sigaction, 5> before_{};
  sigset_t mask_{};
  termios shown_{};
  bool is_changed_ = false;
};

// Reads a line from the terminal. Input that came before a signal is dropped.
std::string typed_line(const std::string& question) {
  const silent_terminal here;
  std::cerr << printable(question) << std::flush;  // who answers at once is not shown either
  std::string out;
  char c = 0;
  while (out.size() < 4096 && !out.ends_with('\n')) {
    here.wait();
    if (ending_signal != 0 || ::read(STDIN_FILENO, &c, 1) != 1) break;
    out += c;
  }
  return out;
}

}  // namespace

bool has_somebody_to_ask() { return ::isatty(STDIN_FILENO) == 1; }

result<std::string> ask_for_password(const std::string& question) {
  while (true) {
    const auto line = typed_line(question);
    if (ending_signal == 0) return password_from(line);
    // The terminal is as it was. Who was stopped and goes on is asked again.
    std::cerr << '\n';
    std::raise(ending_signal);
  }
}

result<std::string> new_password(const std::string& user) {
  if (!has_somebody_to_ask()) return password_in_line(std::cin);
  auto first = ask_for_password("New password for " + user + ": ");
  if (!first) return first;
  const auto second = ask_for_password("Repeat the password: ");
  if (!second || *second != *first) return refused("the passwords do not match: nothing was changed");
  return first;
}

}  // namespace posthorn

#include "persist/lmdb/damage_guard.hpp"

#include "persist/lmdb/damage_remedy.hpp"
#include "persist/lmdb/fatal_signals.hpp"
#include "persist/lmdb/lock_file.hpp"

#include <unistd.h>

#include <array>
#include <csignal>
#include <cstring>
#include <string>

namespace posthorn {

namespace {

constexpr std::array guarded = {SIGSEGV, SIGBUS, SIGABRT};

// Written before the handlers are set, and not while they stand: a handler may read nothing else.
std::array<char, 1024> sentence{};
std::size_t sentence_size = 0;
std::array<struct sigaction, guarded.size()> before{};

extern "C" void report_damage(int signal, siginfo_t* about, void* context) {
  // A full disk says nothing about the store.
  if (signal == SIGBUS && waited_for_lock_file(about->si_addr)) return;
  // Neither does a crash in a handler of the program.
  for (std::size_t i = 0; i < guarded.size() && message_in_progress::exists(); ++i) {
    if (guarded[i] != signal || (before[i].sa_flags & SA_SIGINFO) == 0) continue;
    ::sigaction(signal, &before[i], nullptr);
    return before[i].sa_sigaction(signal, about, context);
  }
  (void)!::write(STDERR_FILENO, sentence.data(), sentence_size);
  ::_exit(damage_guard::exit_code);
}

}  // namespace

damage_guard::damage_guard(const char* program, const std::filesystem::path& directory) {
  const auto text = std::string{program} + ": the store in " + directory.string() +
                    " is damaged and was left as it is; see what can still be read with `posthorn verify " +
                    directory.string() + "`, then " + damage_remedy(directory) + "\n";
  // These handlers stay when this guard is gone.
  wait_for_room_in_lock_file();
  watch_fatal_signals();
  sentence_size = std::min(text.size(), sentence.size());
  std::memcpy(sentence.data(), text.data(), sentence_size);
  struct sigaction action {};
  action.sa_sigaction = report_damage;
  action.sa_flags = SA_SIGINFO | SA_NODEFER | SA_ONSTACK;
  sigemptyset(&action.sa_mask);
  for (std::size_t i = 0; i < guarded.size(); ++i) ::sigaction(guarded[i], &action, &before[i]);
}

damage_guard::~damage_guard() {
  for (std::size_t i = 0; i < guarded.size(); ++i) ::sigaction(guarded[i], &before[i], nullptr);
}

}  // namespace posthorn

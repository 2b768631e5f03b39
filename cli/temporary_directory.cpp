#include "cli/temporary_directory.hpp"

#include "persist/store/store_copy.hpp"

#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdlib>

namespace posthorn {

result<std::unique_ptr<temporary_directory>> temporary_directory::make() {
  const char* const chosen = std::getenv("TMPDIR");
  const std::string parent = chosen == nullptr || *chosen == '\0' ? "/tmp" : chosen;
  auto path = parent + "/posthorn-XXXXXX";
  if (::mkdtemp(path.data()) == nullptr)
    return from_errno("cannot create a temporary directory in " + parent + " (TMPDIR)");
  return std::unique_ptr<temporary_directory>{new temporary_directory{path}};
}

temporary_directory::temporary_directory(std::filesystem::path path) : path_{std::move(path)} {
  int ends[2];
  if (::pipe2(ends, O_CLOEXEC) != 0) return;
  remover_ = ::fork();
  if (remover_ != 0) {
    ::close(ends[0]);
    alive_ = ends[1];
    return;
  }
  ::setsid();  // Ctrl-C does not reach it.
  for (const int unused : {ends[1], STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) ::close(unused);
  for (char byte = 0; ::read(ends[0], &byte, 1) < 0 && errno == EINTR;) {
  }
  std::error_code ignored;
  std::filesystem::remove_all(path_, ignored);
  ::_exit(0);
}

temporary_directory::~temporary_directory() {
  std::error_code ignored;
  std::filesystem::remove_all(path_, ignored);
  if (remover_ > 0 && ::kill(remover_, SIGKILL) == 0) ::waitpid(remover_, nullptr, 0);
  if (alive_ >= 0) ::close(alive_);
}

}  // namespace posthorn

#include "cli/terminal/confirmation.hpp"

#include "persist/lmdb/descriptor.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <cctype>

namespace posthorn {

result<void> confirm_on_terminal(const std::string& question) {
  const bool has_own = ::isatty(STDIN_FILENO) == 1;
  const descriptor tty{has_own ? -1 : ::open("/dev/tty", O_RDWR | O_CLOEXEC)};
  const int in = has_own ? STDIN_FILENO : tty.get(), out = has_own ? STDERR_FILENO : tty.get();
  const auto prompt = question + " [y/N] ";
  if (in < 0 || ::write(out, prompt.data(), prompt.size()) < 0)
    return refused(question + " Nothing was changed, because there is no terminal to confirm it: add --yes");
  std::string answer;
  for (unsigned char c = 0; ::read(in, &c, 1) == 1 && c != '\n';) {
    if (std::isspace(c) == 0) answer += static_cast<char>(std::tolower(c));
  }
  if (answer == "y" || answer == "yes") return {};
  return refused("nothing was changed");
}

}  // namespace posthorn

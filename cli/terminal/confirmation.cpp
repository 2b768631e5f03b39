#include "cli/terminal/confirmation.hpp"

#include "persist/lmdb/descriptor.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <cctype>

namespace posthorn {

result<void> confirm_on_terminal(const std::string& question) {
  const descriptor tty{::open("/dev/tty", O_RDWR | O_CLOEXEC)};
  const auto prompt = question + " [y/N] ";
  if (tty.get() < 0 || ::write(tty.get(), prompt.data(), prompt.size()) < 0)
    return refused("nothing was changed, because there is no terminal to confirm it: add --yes");
  std::string answer;
  for (unsigned char c = 0; ::read(tty.get(), &c, 1) == 1 && c != '\n';) {
    if (std::isspace(c) == 0) answer += static_cast<char>(std::tolower(c));
  }
  if (answer == "y" || answer == "yes") return {};
  return refused("nothing was changed");
}

}  // namespace posthorn

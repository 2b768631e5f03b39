#include "node/service_notifier.hpp"

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>
#include <cstddef>
#include <cstdlib>
#include <cstring>
#include <string>
#include <system_error>

namespace posthorn {

result<void> notify_service(std::string_view state, notification how) {
  const char* const path = std::getenv("NOTIFY_SOCKET");
  if (path == nullptr || *path == '\0') return {};
  const std::string_view name{path};
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (name.size() >= sizeof address.sun_path || (name[0] != '/' && name[0] != '@')) {
    return refused("NOTIFY_SOCKET=" + std::string{name} + " is not a socket address");
  }
  std::memcpy(address.sun_path, name.data(), name.size());
  if (name[0] == '@') address.sun_path[0] = '\0';  // in the abstract name space
  const int fd = ::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + name.size());
  const int flags = MSG_NOSIGNAL | (how == notification::may_be_lost ? MSG_DONTWAIT : 0);
  const auto sent = fd < 0 ? -1
                           : ::sendto(fd, state.data(), state.size(), flags,
                                      reinterpret_cast<const sockaddr*>(&address), size);
  const int code = errno;
  if (fd >= 0) ::close(fd);
  if (sent < 0) {
    return error{errc::unreachable, "cannot notify the service manager at " + std::string{name} + ": " +
                                        std::generic_category().message(code)};
  }
  return {};
}

}  // namespace posthorn

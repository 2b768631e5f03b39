#include "persist/lmdb/directory_lock.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <string>

namespace posthorn {

namespace {

std::string host_name() {
  char name[65] = {};
  return ::gethostname(name, sizeof name - 1) == 0 && name[0] != '\0' ? name : "an unnamed host";
}

}  // namespace

result<directory_lock> directory_lock::take(const std::filesystem::path& directory) {
  const auto path = directory / "node.lock";
  const int descriptor = ::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  if (descriptor < 0) {
    const int why = errno;
    auto text = "cannot open " + path.string() + ": " + std::strerror(why) +
                "; the node needs to read and write its data directory";
    return why == ENOSPC ? overloaded(std::move(text)) : refused(std::move(text));
  }
  directory_lock lock{descriptor};
  if (::flock(descriptor, LOCK_EX | LOCK_NB) != 0) {
    char written[128] = {};
    const auto size = ::pread(descriptor, written, sizeof written - 1, 0);
    std::string holder{written, size > 0 ? static_cast<std::size_t>(size) : 0};
    while (!holder.empty() && holder.back() == '\n') holder.pop_back();
    return refused("the data directory " + directory.string() + " is in use by another node" +
                   (holder.empty() ? "" : " (process " + holder + ")") +
                   "; stop it, or give this one a data directory of its own");
  }
  // The host and the process id are for whoever is refused. In another container, the id alone would name another process.
  // Not being able to write it is no reason not to start.
  const auto holder = std::to_string(::getpid()) + " on " + host_name() + "\n";
  if (::ftruncate(descriptor, 0) == 0) (void)!::pwrite(descriptor, holder.data(), holder.size(), 0);
  return lock;
}

directory_lock::~directory_lock() {
  if (descriptor_ >= 0) ::close(descriptor_);
}

}  // namespace posthorn

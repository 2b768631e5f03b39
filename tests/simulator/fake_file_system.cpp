#include "tests/simulator/fake_file_system.hpp"

#include <fcntl.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>

namespace posthorn::cluster::simulated {

namespace {

const world* faked_world = nullptr;

int real_statvfs(const char* path, struct statvfs* out) {
  const int file = ::open(path, O_PATH | O_CLOEXEC);
  if (file < 0) return -1;
  const int status = ::fstatvfs(file, out);
  ::close(file);
  return status;
}

}  // namespace

fake_file_system::fake_file_system(const world& of) {
  expects(faked_world == nullptr, "there is one fake file system at a time");
  faked_world = &of;
}

fake_file_system::~fake_file_system() { faked_world = nullptr; }

}  // namespace posthorn::cluster::simulated

// A full disk has a mebibyte left, which stands for the reserve that a store allocates ahead.
extern "C" int statvfs(const char* path, struct statvfs* out) noexcept {
  const auto* const all = posthorn::cluster::simulated::faked_world;
  if (all == nullptr) return posthorn::cluster::simulated::real_statvfs(path, out);
  *out = {};
  out->f_bsize = out->f_frsize = 1U << 20U;
  out->f_blocks = out->f_bfree = out->f_bavail = 1024;
  for (const auto& one : all->machines) {
    if (one.drive->log->is_full && std::string_view{path}.starts_with(one.drive->directory.native()))
      out->f_bavail = 1;
  }
  return 0;
}

extern "C" int fallocate(int file, int mode, off_t offset, off_t size) {
  if (posthorn::cluster::simulated::faked_world == nullptr)
    return static_cast<int>(::syscall(SYS_fallocate, file, mode, offset, size));
  errno = EOPNOTSUPP;
  return -1;
}

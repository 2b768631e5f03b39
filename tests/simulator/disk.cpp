#include "tests/simulator/disk.hpp"

#include <fcntl.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <cerrno>

namespace posthorn::cluster::simulated {

namespace {

std::vector<const disk*> all_disks;

}  // namespace

disk::disk() {
  const std::filesystem::path in_memory = "/dev/shm";
  const auto parent =
      ::access(in_memory.c_str(), W_OK) == 0 ? in_memory : std::filesystem::temp_directory_path();
  auto path = (parent / "posthorn-simulator-XXXXXX").string();
  if (::mkdtemp(path.data()) == nullptr) throw std::runtime_error{"cannot make a directory like " + path};
  directory = path;
  std::filesystem::create_directory(directory / "cluster");
  all_disks.push_back(this);
}

disk::~disk() {
  std::erase(all_disks, this);
  std::error_code ignored;
  std::filesystem::remove_all(directory, ignored);
}

}  // namespace posthorn::cluster::simulated

// These two take the place of the C library's in this program, so that no history depends on the real disk. A full disk has a
// mebibyte left, which stands for the reserve that a store takes ahead.
extern "C" int statvfs(const char* path, struct statvfs* out) noexcept {
  *out = {};
  out->f_bsize = out->f_frsize = 1U << 20U;
  out->f_blocks = out->f_bfree = out->f_bavail = 1024;
  for (const auto* one : posthorn::cluster::simulated::all_disks) {
    if (one->log->is_full && std::string_view{path}.starts_with(one->directory.native())) out->f_bavail = 1;
  }
  return 0;
}

extern "C" int fallocate(int, int, off_t, off_t) {
  errno = EOPNOTSUPP;
  return -1;
}

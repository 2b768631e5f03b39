#include "persist/lmdb/read_ahead.hpp"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>
#include <fstream>
#include <sstream>
#include <string>

namespace posthorn {

namespace {

// Two of these are asked for at a time, so that the disk always has something to do, and others get at it, too.
constexpr std::uint64_t window = std::uint64_t{8} << 20;
// The kernel takes no more than this of one request, unless the disk is set up for more.
constexpr std::uint64_t request = std::uint64_t{128} << 10;

// Tells the kernel how the mapped pages of a file will be read. LMDB does not say where its map is.
void advise_maps_of(const std::filesystem::path& file, int advice) {
  struct stat found {};
  if (::stat(file.c_str(), &found) != 0) return;
  std::ifstream maps{"/proc/self/maps"};
  for (std::string line; std::getline(maps, line);) {
    // start-end permissions offset major:minor inode path
    std::istringstream fields{line};
    std::string range, permissions, offset, device;
    ino_t inode = 0;
    if (!(fields >> range >> permissions >> offset >> device >> inode) || inode != found.st_ino) continue;
    std::uintptr_t begin = 0, end = 0;
    const char* const last = range.data() + range.size();
    const auto first = std::from_chars(range.data(), last, begin, 16);
    if (first.ec != std::errc{} || first.ptr == last) continue;
    if (std::from_chars(first.ptr + 1, last, end, 16).ec != std::errc{}) continue;
    (void)::madvise(reinterpret_cast<void*>(begin), end - begin, advice);
  }
}

}  // namespace

read_ahead::read_ahead(const std::filesystem::path& directory, std::uint64_t size_max)
    : file_{directory / "data.mdb"}, descriptor_{::open(file_.c_str(), O_RDONLY | O_CLOEXEC)} {
  advise_maps_of(file_, MADV_NORMAL);
  struct stat found {};
  if (descriptor_ < 0 || ::fstat(descriptor_, &found) != 0) return;
  const auto size = std::min(static_cast<std::uint64_t>(found.st_size), size_max);
  thread_ = std::thread{[this, size] { run(size); }};
}

read_ahead::~read_ahead() {
  is_over_ = true;
  if (thread_.joinable()) thread_.join();
  if (descriptor_ >= 0) ::close(descriptor_);
  advise_maps_of(file_, MADV_RANDOM);
}

void read_ahead::run(std::uint64_t size) const {
  const auto ask_for = [&](std::uint64_t begin) {
    for (auto at = begin; at < std::min(size, begin + window); at += request) {
      (void)::posix_fadvise(descriptor_, static_cast<off_t>(at), static_cast<off_t>(request),
                            POSIX_FADV_WILLNEED);
    }
  };
  ask_for(0);
  for (std::uint64_t at = 0; at < size && !is_over_; at += window) {
    ask_for(at + window);
    // Returns when the window has come.
    char last = 0;
    if (::pread(descriptor_, &last, 1, static_cast<off_t>(std::min(size, at + window) - 1)) < 0) return;
  }
}

}  // namespace posthorn

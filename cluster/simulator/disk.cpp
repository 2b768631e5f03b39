#include "cluster/simulator/disk.hpp"

#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <system_error>

namespace posthorn::cluster::simulated {

namespace {

// Memory is preferred because it is faster. A store chooses smaller limits on a small file system, which
// would change the history of a seed.
std::filesystem::path parent_of_disks() {
  constexpr std::uintmax_t free_min = std::uintmax_t{512} << 20U;
  const std::filesystem::path in_memory = "/dev/shm";
  std::error_code failed;
  const auto space = std::filesystem::space(in_memory, failed);
  if (!failed && space.available >= free_min && ::access(in_memory.c_str(), W_OK) == 0) return in_memory;
  return std::filesystem::temp_directory_path();
}

}  // namespace

disk::disk() {
  auto path = (parent_of_disks() / "posthorn-simulator-XXXXXX").string();
  if (::mkdtemp(path.data()) == nullptr)
    throw std::system_error{errno, std::generic_category(), "cannot create a directory like " + path};
  directory = path;
  std::filesystem::create_directory(directory / "cluster");
}

disk::~disk() {
  std::error_code ignored;
  std::filesystem::remove_all(directory, ignored);
}

}  // namespace posthorn::cluster::simulated

#include "persist/lmdb/file_system.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <string>

namespace posthorn {

namespace {

error cannot(const char* what, const std::filesystem::path& directory) {
  const int why = errno;
  return refused(std::string{"cannot "} + what + ' ' + directory.string() + ": " + std::strerror(why));
}

result<void> sync_with(int (*sync)(int), const std::filesystem::path& directory) {
  const int descriptor = ::open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (descriptor < 0) return cannot("open", directory);
  result<void> done;
  // EINVAL: there is no disk behind it, as in /proc. EROFS: nobody changes it.
  if (sync(descriptor) != 0 && errno != EINVAL && errno != EROFS) done = cannot("sync", directory);
  ::close(descriptor);
  return done;
}

}  // namespace

void make_private_directory(const std::filesystem::path& directory, std::error_code& failed) {
  namespace fs = std::filesystem;
  std::error_code ignored;
  const bool is_new = !fs::exists(directory, ignored);
  fs::create_directories(directory, failed);
  struct stat found {};
  if (failed || ::stat(directory.c_str(), &found) != 0 || !S_ISDIR(found.st_mode)) return;
  // The sticky bit marks a directory that is meant for all users, such as /tmp.
  const bool is_exposed = (found.st_mode & S_IRWXO) != 0 && (found.st_mode & S_ISVTX) == 0 &&
                          found.st_uid == ::geteuid() &&
                          (fs::exists(directory / "data.mdb", ignored) || fs::is_empty(directory, ignored));
  // Some file systems have no modes, so a failure is no reason to refuse the directory.
  if (is_new || is_exposed)
    fs::permissions(directory, fs::perms::group_all | fs::perms::others_all, fs::perm_options::remove,
                    ignored);
}

result<void> sync_directory(const std::filesystem::path& directory) {
  return sync_with([](int descriptor) { return ::fsync(descriptor); }, directory);
}

result<void> sync_way_to(const std::filesystem::path& directory) {
  std::error_code failed;
  const auto whole = std::filesystem::canonical(directory, failed);
  if (failed) return refused("cannot find " + directory.string() + ": " + failed.message());
  for (auto above = whole; above.has_relative_path();) {
    above = above.parent_path();
    // The user of a node need not be able to read what its directory lies in. The whole file system then has to be synced.
    if (::access(above.c_str(), R_OK | X_OK) != 0) {
      return sync_with([](int descriptor) { return ::syncfs(descriptor); }, whole);
    }
    if (auto r = sync_directory(above); !r) return r;
  }
  return {};
}

std::optional<std::string_view> network_file_system(std::uint32_t type) noexcept {
  switch (type) {
    case 0x00006969: return "NFS";
    case 0x0000517b:
    case 0xfe534d42:
    case 0xff534d42: return "SMB";
    case 0x00c36400: return "Ceph";
    case 0x0bd00bd0: return "Lustre";
    case 0x5346414f:
    case 0x6b414653: return "AFS";
    case 0x01021997: return "9P";
    case 0x73757245: return "Coda";
    case 0x0000564c: return "NCP";
    default: return std::nullopt;
  }
}

std::optional<std::string_view> network_file_system(const std::filesystem::path& directory) {
  struct statfs found {};
  if (::statfs(directory.c_str(), &found) != 0) return std::nullopt;
  return network_file_system(static_cast<std::uint32_t>(found.f_type));
}

}  // namespace posthorn

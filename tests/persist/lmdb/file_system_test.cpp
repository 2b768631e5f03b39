#include "persist/lmdb/file_system.hpp"

#include "tests/persist/scratch.hpp"

#include <sys/syscall.h>

#include <algorithm>
#include <string>
#include <vector>

namespace posthorn::file_system_test {

namespace {

// The files that were synced while somebody listened.
std::vector<std::string>* synced = nullptr;

}  // namespace

// Stands before the system's own in this program.
extern "C" int fsync(int descriptor) {
  if (synced != nullptr) {
    std::error_code failed;
    synced->push_back(std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(descriptor), failed));
  }
  return static_cast<int>(::syscall(SYS_fsync, descriptor));
}

TEST_CASE("of a new store, every directory that leads to it is synced", "[file_system]") {
  const scratch_directory directory;
  const auto data = directory.path() / "a" / "b";
  std::vector<std::string> found;
  synced = &found;
  const bool is_open = store::open({data, small_map, false}).has_value();
  synced = nullptr;
  REQUIRE(is_open);
  for (const auto& each : {data, directory.path() / "a", directory.path()}) {
    INFO(each.string());
    CHECK(std::find(found.begin(), found.end(), each.string()) != found.end());
  }
}

TEST_CASE("only the owner may enter the directory of a store, unless a group was given it", "[file_system]") {
  namespace fs = std::filesystem;
  const scratch_directory directory;
  const auto data = directory.path() / "data";
  const auto mode_after = [](const fs::path& path, unsigned before) {
    fs::permissions(path, static_cast<fs::perms>(before));
    std::error_code failed;
    make_private_directory(path, failed);
    REQUIRE_FALSE(failed);
    return static_cast<unsigned>(fs::status(path).permissions());
  };
  REQUIRE(store::open({data, small_map, false}).has_value());
  CHECK(fs::status(data).permissions() == fs::perms::owner_all);
  CHECK(fs::status(data / "data.mdb").permissions() == (fs::perms::owner_read | fs::perms::owner_write));
  CHECK(mode_after(data, 0755) == 0700U);
  CHECK(mode_after(data, 0750) == 0750U);
  CHECK(mode_after(data, 01777) == 01777U);
  // This directory contains something other than a store.
  CHECK(mode_after(directory.path(), 0755) == 0755U);
}

TEST_CASE("file systems of other machines are known by their numbers", "[file_system]") {
  CHECK(network_file_system(0x6969U) == "NFS");
  CHECK(network_file_system(0xff534d42U) == "SMB");
  CHECK(network_file_system(0x00c36400U) == "Ceph");
  for (const std::uint32_t here : {0xef53U /* ext4 */, 0x58465342U /* xfs */, 0x9123683eU /* btrfs */,
                                   0x01021994U /* tmpfs */, 0x794c7630U /* overlayfs */}) {
    CHECK(network_file_system(here) == std::nullopt);
  }
  CHECK(network_file_system(std::filesystem::path{"/proc"}) == std::nullopt);
  CHECK(network_file_system(std::filesystem::path{"/nowhere"}) == std::nullopt);
}

}  // namespace posthorn::file_system_test

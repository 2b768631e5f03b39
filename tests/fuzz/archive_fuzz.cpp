// Restores the input as a backup archive. The input lacks the last piece: the fuzzer appends it, with the
// right checksum.
//
// Invariants:
//   1. A restore that fails leaves no file behind.
//   2. A restore that succeeds writes exactly the archive's pieces to the log and the tables.
//   3. An archive that is truncated or has a flipped bit is rejected.
#include "persist/store/commit_log.hpp"
#include "persist/store/store_copy.hpp"
#include "persist/tools/archive.hpp"
#include "tests/fuzz/invariant.hpp"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <sys/mman.h>
#include <unistd.h>

#include <cstdint>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <optional>
#include <string>

using namespace posthorn;
using namespace posthorn::fuzz;
namespace fs = std::filesystem;

namespace {

struct restored_files {
  std::string log, tables;
  std::uint64_t archive_size = 0;
};

std::string content_of(const fs::path& file) {
  std::ifstream in{file, std::ios::binary};
  return {std::istreambuf_iterator<char>{in}, {}};
}

// A restore syncs its files, which is fast only in memory.
fs::path make_directory() {
  const auto parent = ::access("/dev/shm", W_OK) == 0 ? fs::path{"/dev/shm"} : fs::temp_directory_path();
  auto name = (parent / "posthorn-fuzz-XXXXXX").string();
  require(::mkdtemp(name.data()) != nullptr, "the fuzzer can create a directory");
  return name;
}

// Returns nullopt if the archive is rejected.
std::optional<restored_files> restore(std::string_view archive) {
  const descriptor from{::memfd_create("archive", MFD_CLOEXEC)};
  require(::pwrite(from.get(), archive.data(), archive.size(), 0) == std::ssize(archive),
          "the fuzzer can write the archive");
  const auto to = make_directory();
  const auto done = restore_archive(from.get(), "the archive", to);
  std::optional<restored_files> out;
  if (is_accepted(done)) {
    out = {content_of(to / commit_log::file_name), content_of(to / "data.mdb"), done->size};
  } else {
    require(fs::is_empty(to), "a failed restore leaves no file behind");
  }
  fs::remove_all(to);
  return out;
}

// A second reader of the format, for archives that are known to be valid.
restored_files pieces_of(std::string_view archive) {
  restored_files out;
  for (auto rest = archive.substr(archive.find('\n') + 1); rest.at(0) != 'e';) {
    std::uint32_t size = 0;
    std::memcpy(&size, rest.data() + 1, sizeof size);
    if (rest.front() != 's')
      (rest.front() == 'l' ? out.log : out.tables) += rest.substr(1 + sizeof size, size);
    rest = rest.substr(1 + sizeof size + size);
  }
  return out;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  std::string archive{reinterpret_cast<const char*>(data), size};
  const std::uint64_t checksum = XXH3_64bits(data, size);
  archive.append("e\x08\0\0\0", 5).append(reinterpret_cast<const char*>(&checksum), sizeof checksum);
  const auto files = restore(archive);
  if (!files) return 0;
  const auto expected = pieces_of(archive);
  require(files->log == expected.log && files->tables == expected.tables, "the files contain the pieces");
  const auto at = checksum / 8 % files->archive_size;
  require(!restore(archive.substr(0, at)), "a truncated archive is rejected");
  archive.at(at) = static_cast<char>(archive.at(at) ^ (1 << (checksum % 8)));
  require(!restore(archive), "a flipped bit is noticed");
  return 0;
}

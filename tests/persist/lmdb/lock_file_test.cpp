// A page of a shared map beyond the end of its file ends a process as one without a block does.
#include "persist/lmdb/lock_file.hpp"

#include "tests/persist/scratch.hpp"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <chrono>
#include <csignal>
#include <thread>

namespace lock_file_test {

using namespace posthorn;

namespace {

// An empty file of that name, and a map of a page that it does not have.
struct mapped_file {
  explicit mapped_file(const std::filesystem::path& path)
      : file{::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600)},
        page{
            static_cast<volatile char*>(::mmap(nullptr, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0))} {
    REQUIRE((page != MAP_FAILED));
  }
  mapped_file(const mapped_file&) = delete;
  mapped_file& operator=(const mapped_file&) = delete;
  ~mapped_file() {
    ::munmap(const_cast<char*>(page), 4096);
    ::close(file);
  }

  int file;
  volatile char* page;
};

}  // namespace

TEST_CASE("a thread that finds no room in LMDB's lock file waits for some", "[persist][room]") {
  scratch_directory directory;
  mapped_file lock{directory.path() / "lock.mdb"};
  wait_for_room_in_lock_file();
  std::thread writer{[&] { lock.page[7] = 'x'; }};
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds{10};
  while (!lock_file_lacks_room() && std::chrono::steady_clock::now() < deadline) std::this_thread::yield();
  CHECK(lock_file_lacks_room());
  REQUIRE(::ftruncate(lock.file, 4096) == 0);
  writer.join();
  const char written = lock.page[7];
  CHECK(written == 'x');
}

TEST_CASE("a fault in another map ends the process as ever", "[persist][room]") {
  scratch_directory directory;
  mapped_file other{directory.path() / "data.mdb"};
  wait_for_room_in_lock_file();
  const auto child = ::fork();
  REQUIRE(child >= 0);
  if (child == 0) {
    other.page[7] = 'x';
    ::_exit(0);
  }
  int status = 0;
  REQUIRE(::waitpid(child, &status, 0) == child);
  CHECK((WIFSIGNALED(status) || WEXITSTATUS(status) != 0));  // a sanitizer reports it and exits
}

TEST_CASE("the lock file has its blocks before LMDB writes into it", "[persist][room]") {
  scratch_directory directory;
  REQUIRE(reserve_lock_file(directory.path(), 512));
  struct stat about {};
  REQUIRE(::stat((directory.path() / "lock.mdb").c_str(), &about) == 0);
  CHECK(about.st_size == 0);
  CHECK(about.st_blocks * 512 >= 512 * 64);
}

}  // namespace lock_file_test

#include "persist/lmdb/environment.hpp"

#include "tests/persist/container.hpp"
#include "tests/persist/scratch.hpp"

#include <fcntl.h>
#include <pthread.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include <chrono>
#include <string>
#include <thread>
#include <vector>

namespace posthorn::environment_test {
namespace {

using namespace std::chrono_literals;

// LMDB prints a line for each reader, with `-` where a transaction would stand.
std::vector<std::string> readers_of(MDB_env* environment) {
  std::vector<std::string> out;
  mdb_reader_list(
      environment,
      [](const char* line, void* into) {
        static_cast<std::vector<std::string>*>(into)->emplace_back(line);
        return 0;
      },
      &out);
  std::erase_if(out, [](const std::string& line) {
    return line.find_first_not_of(" 0123456789abcdef\n") != std::string::npos;
  });
  return out;
}

// As LMDB 0.9.31 leaves its locks when the last process closes a store.
void destroy_locks(int descriptor) {
  auto* const bytes =
      static_cast<std::byte*>(::mmap(nullptr, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, descriptor, 0));
  // A lock that is shared between processes, and told when its owner dies.
  constexpr int kind = 0x90;
  constexpr std::size_t place_of_kind = 16;
  for (std::size_t at = 0; at < 256; at += 8) {
    int found = 0;
    std::memcpy(&found, bytes + at + place_of_kind, sizeof found);
    if (found == kind) ::pthread_mutex_destroy(reinterpret_cast<pthread_mutex_t*>(bytes + at));
  }
  ::munmap(bytes, 4096);
}

bool somebody_waits_for(const std::filesystem::path& file) {
  struct stat found {};
  ::stat(file.c_str(), &found);
  const auto inode = ':' + std::to_string(found.st_ino) + ' ';
  std::ifstream locks{"/proc/locks"};
  for (std::string line; std::getline(locks, line);) {
    if (line.find("->") != std::string::npos && line.find(inode) != std::string::npos) return true;
  }
  return false;
}

}  // namespace

TEST_CASE("who finds all entries of readers taken waits for one", "[environment]") {
  const scratch_directory directory;
  const auto s = open_store(directory);
  auto* const environment = opened_here(directory.path()).get();
  MDB_envinfo info{};
  mdb_env_info(environment, &info);
  // Twice as many as a node may have threads.
  CHECK(info.me_maxreaders >= 2048);
  std::vector<read_transaction> all;
  for (unsigned i = 0; i < info.me_maxreaders; ++i) {
    auto one = read_transaction::begin(environment);
    REQUIRE(one.has_value());
    all.push_back(std::move(*one));
  }
  std::atomic<bool> is_reading = false;
  std::thread late{[&] { is_reading = s->read_events(1, 1).has_value(); }};
  // It cannot be seen that it waits; that it has not given up shows in what it finds.
  std::this_thread::yield();
  CHECK_FALSE(is_reading);
  all.pop_back();
  late.join();
  CHECK(is_reading);
}

TEST_CASE("a store opens in the moment in which another process closes it", "[environment]") {
  const scratch_directory directory;
  open_store(directory).reset();
  const auto file = directory.path() / "lock.mdb";
  const signal_pipe is_closing;
  const pid_t other = ::fork();
  if (other == 0) {
    const int descriptor = ::open(file.c_str(), O_RDWR);
    struct flock whole {};
    whole.l_type = F_WRLCK;
    whole.l_len = 1;
    if (::fcntl(descriptor, F_SETLK, &whole) != 0) ::_exit(1);
    destroy_locks(descriptor);
    is_closing.tell();
    for (int i = 0; i < 10'000 && !somebody_waits_for(file); ++i) ::usleep(1000);
    ::_exit(0);
  }
  is_closing.wait();
  const auto opened = store::open({directory.path(), small_map, false});
  CHECK(opened.has_value());
  int status = 0;
  ::waitpid(other, &status, 0);
  CHECK(status == 0);
}

TEST_CASE("a store that was made on a large disk opens with little address space", "[environment]") {
  const scratch_directory directory, another;
  constexpr std::uint64_t large = std::uint64_t{64} << 30;
  REQUIRE(write(*open_store(directory, large), {a_queue({1}, "q")}).has_value());
  const pid_t child = ::fork();
  if (child == 0) {
    std::uint64_t pages = 0;
    std::ifstream{"/proc/self/statm"} >> pages;
    const rlim_t allowed = pages * 4096 + (std::uint64_t{2} << 30);
    const rlimit limit{allowed, allowed};
    if (::setrlimit(RLIMIT_AS, &limit) != 0) ::_exit(1);
    const auto fits = store::open({directory.path(), small_map, false});
    if (!fits) ::_exit(2);
    (*fits)->forget_dead_readers();
    const auto does_not = store::open({another.path(), large, false});
    ::_exit(!does_not && does_not.error().code == errc::refused &&
                    does_not.error().text.find("address space") != std::string::npos
                ? 0
                : 3);
  }
  int status = 0;
  ::waitpid(child, &status, 0);
  CHECK(WEXITSTATUS(status) == 0);
}

TEST_CASE("a process has a store open only once, and can find it", "[environment]") {
  const scratch_directory directory;
  CHECK(opened_here(directory.path()) == nullptr);
  auto s = open_store(directory);
  auto found = opened_here(directory.path());
  CHECK(found != nullptr);
  const auto again = open_environment(directory.path(), MDB_RDONLY | MDB_NOTLS);
  REQUIRE_FALSE(again.has_value());
  CHECK(again.error().text.find("open in this process already") != std::string::npos);
  s.reset();
  found.reset();
  CHECK(opened_here(directory.path()) == nullptr);
  CHECK(open_environment(directory.path(), MDB_RDONLY | MDB_NOTLS).has_value());
}

TEST_CASE("what a killed node read does not stay taken for a node with the same process id",
          "[environment]") {
  if (!container::are_allowed()) {
    WARN("this machine allows no containers");
    return;
  }
  const scratch_directory directory;
  REQUIRE(write(*open_store(directory), {a_queue({1}, "q")}).has_value());
  // Somebody copies the store all the time, so that LMDB keeps the table of readers.
  const signal_pipe is_open, is_over;
  const pid_t copier = ::fork();
  if (copier == 0) {
    const auto environment = open_environment_in_child(directory.path(), MDB_RDONLY | MDB_NOTLS);
    is_open.tell();
    is_over.wait();
    ::_exit(environment ? 0 : 1);
  }
  is_open.wait();
  container killed{[&]() -> int {
    const auto s = open_store(directory);
    const auto reader = read_transaction::begin(opened_here(directory.path()).get());
    ::_exit(readers_of(opened_here(directory.path()).get()).size() == 1 ? 0 : 1);
  }};
  CHECK(killed.end() == 0);
  container next{[&] {
    const auto s = open_store(directory);
    s->forget_dead_readers();
    return static_cast<int>(readers_of(opened_here(directory.path()).get()).size());
  }};
  CHECK(next.end() == 0);
  is_over.tell();
  int status = 0;
  ::waitpid(copier, &status, 0);
  CHECK(status == 0);
}

}  // namespace posthorn::environment_test

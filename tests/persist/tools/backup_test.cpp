#include "persist/tools/backup.hpp"
#include "persist/tools/archive.hpp"

#include "persist/lmdb/environment.hpp"
#include "persist/tools/verify.hpp"
#include "tests/persist/container.hpp"
#include "tests/persist/scratch.hpp"

#include <fcntl.h>

namespace posthorn::backup_test {
namespace {

// Whether another process sees that this one has the store open. Locks are asked for from outside: one's own are never in
// the way.
bool is_locked(const scratch_directory& directory) {
  const pid_t other = ::fork();
  if (other == 0) {
    const int descriptor = ::open((directory.path() / "lock.mdb").c_str(), O_RDWR);
    struct flock first {};
    first.l_type = F_WRLCK;
    first.l_len = 1;
    ::_exit(::fcntl(descriptor, F_GETLK, &first) == 0 && first.l_type != F_UNLCK ? 0 : 1);
  }
  int status = 0;
  ::waitpid(other, &status, 0);
  return status == 0;
}

// A store of some megabytes, of which half was erased again, so that it has free pages.
void fill(const scratch_directory& directory) {
  const auto s = open_store(directory);
  REQUIRE(write(*s, {a_queue({1}, "q")}).has_value());
  journal_batch batch;
  for (std::uint64_t at = 1; at <= 2000; ++at)
    batch.appends.push_back(append(at, std::string(1000, 'x') + std::to_string(at)));
  REQUIRE(write(*s, {1}, std::move(batch)).has_value());
  journal_batch erased;
  erased.erasures.push_back({{1}, {1000}});
  REQUIRE(write(*s, {1}, std::move(erased)).has_value());
  while (s->has_pending_erasures()) REQUIRE(s->erase_pending(1000).has_value());
}

}  // namespace

TEST_CASE("a copy of a store holds what the store holds, without its free pages", "[backup]") {
  const scratch_directory from, to;
  fill(from);
  std::uint64_t told = 0;
  const auto size = back_up({from.path(), to.path(), 0}, [&](std::uint64_t written) { told = written; });
  REQUIRE(size.has_value());
  CHECK(told == *size);
  CHECK(std::filesystem::file_size(to.path() / "data.mdb") == *size);
  CHECK(*size < std::filesystem::file_size(from.path() / "data.mdb"));
  const auto report = verify(to.path());
  REQUIRE(report.has_value());
  CHECK(report->clean());
  CHECK(report->messages == 1000);
  const auto copy = open_store(to);
  const auto recovered = recover(*copy);
  CHECK(recovered.vhosts.at("/").queues.size() == 1);
  const auto all = bodies(*copy, {1});
  REQUIRE(all.size() == 1000);
  CHECK(all.front().ends_with("x1001"));
}

TEST_CASE("the process that has a store open copies it, and still has it open", "[backup]") {
  const scratch_directory from, to;
  fill(from);
  auto s = open_store(from);
  REQUIRE(is_locked(from));
  const auto size = back_up({from.path(), to.path(), 0});
  REQUIRE(size.has_value());
  CHECK(is_locked(from));
  CHECK(verify(to.path()).value().messages == 1000);
  // It may be closed in the midst of it.
  const scratch_directory late;
  REQUIRE(back_up({from.path(), late.path(), 0}, [&](std::uint64_t) { s.reset(); }).has_value());
  CHECK(verify(late.path()).value().messages == 1000);
  CHECK(opened_here(from.path()) == nullptr);
  CHECK_FALSE(is_locked(from));
}

TEST_CASE("a store is copied from another container, where the process has the node's id", "[backup]") {
  if (!container::are_allowed()) {
    WARN("this machine allows no containers");
    return;
  }
  const scratch_directory from, to;
  fill(from);
  const signal_pipe is_open, is_over;
  container node{[&] {
    const auto s = open_store(from);
    s->forget_dead_readers();
    const auto known = s->read_events(1, 1);
    is_open.tell();
    is_over.wait();
    return known ? 0 : 1;
  }};
  is_open.wait();
  container copier{[&] {
    const auto size = back_up({from.path(), to.path(), 0});
    if (!size) std::fprintf(stderr, "%s\n", size.error().text.c_str());
    return size ? 0 : 1;
  }};
  CHECK(copier.end() == 0);
  is_over.tell();
  CHECK(node.end() == 0);
  CHECK(verify(to.path()).value().messages == 1000);
}

TEST_CASE("a node starts while a process of another container copies its store", "[backup]") {
  if (!container::are_allowed()) {
    WARN("this machine allows no containers");
    return;
  }
  const scratch_directory from, to;
  fill(from);
  const signal_pipe is_copying, is_started;
  container copier{[&] {
    bool is_told = false;
    const auto size = back_up({from.path(), to.path(), 0}, [&](std::uint64_t) {
      if (std::exchange(is_told, true)) return;
      is_copying.tell();
      is_started.wait();
    });
    return size ? 0 : 1;
  }};
  is_copying.wait();
  container node{[&] {
    const auto s = store::open({from.path(), small_map, false});
    return s && (*s)->recover() ? 0 : 1;
  }};
  CHECK(node.end() == 0);
  is_started.tell();
  CHECK(copier.end() == 0);
}

TEST_CASE("a copy never replaces a store, and there must be one to copy", "[backup]") {
  const scratch_directory from, to;
  const auto nothing = back_up({from.path(), to.path(), 0});
  REQUIRE(!nothing.has_value());
  CHECK(nothing.error().code == errc::refused);
  CHECK(nothing.error().text.find("there is no store in") != std::string::npos);

  fill(from);
  fill(to);
  const auto before = to.content();
  const auto onto = back_up({from.path(), to.path(), 0});
  REQUIRE(!onto.has_value());
  CHECK(onto.error().code == errc::refused);
  CHECK(to.content() == before);
  const auto onto_itself = back_up({from.path(), from.path(), 0});
  CHECK(!onto_itself.has_value());
}

TEST_CASE("a store of a newer version is not copied", "[backup]") {
  const scratch_directory from, to;
  fill(from);
  tamper(from, "meta", "version", version_value(store::version + 1));
  const auto copied = back_up({from.path(), to.path(), 0});
  REQUIRE(!copied.has_value());
  CHECK(copied.error().text.find("newer than this program") != std::string::npos);
  CHECK(std::filesystem::is_empty(to.path()));
}

TEST_CASE("a damaged store is not copied", "[backup]") {
  const scratch_directory from, to;
  from.set_content(std::string(100'000, 'x'));
  const auto copied = back_up({from.path(), to.path(), 0});
  REQUIRE(!copied.has_value());
  CHECK(copied.error().code == errc::corrupted);
  CHECK(!std::filesystem::exists(to.path() / "data.mdb"));
}

TEST_CASE("a copy whose disk is full says so and leaves nothing", "[backup]") {
  const scratch_directory from, to;
  fill(from);
  // Every write to it fails for want of room.
  std::filesystem::create_symlink("/dev/full", to.path() / "data.mdb.copying");
  const auto copied = back_up({from.path(), to.path(), 0});
  REQUIRE(!copied.has_value());
  CHECK(copied.error().code == errc::overloaded);
  CHECK(std::filesystem::is_empty(to.path()));
}

TEST_CASE("a copy takes the time that its rate asks for", "[backup]") {
  const scratch_directory from, to;
  fill(from);
  const auto begin = std::chrono::steady_clock::now();
  const auto size = back_up({from.path(), to.path(), 8 << 20});
  REQUIRE(size.has_value());
  const std::chrono::duration<double> took = std::chrono::steady_clock::now() - begin;
  CHECK(took.count() >= static_cast<double>(*size) / (8 << 20));
}

namespace {

// A file that is open for reading and writing, and gone with its directory.
class scratch_file {
public:
  explicit scratch_file(const scratch_directory& in)
      : path_{in.path() / "copy.posthorn"},
        file_{::open(path_.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600)} {}
  ~scratch_file() { ::close(file_); }
  scratch_file(const scratch_file&) = delete;
  scratch_file& operator=(const scratch_file&) = delete;
  [[nodiscard]] int from_start() const {
    ::lseek(file_, 0, SEEK_SET);
    return file_;
  }
  [[nodiscard]] std::uint64_t size() const { return std::filesystem::file_size(path_); }
  void change(std::uint64_t at) const {
    char octet = 0;
    REQUIRE(::pread(file_, &octet, 1, static_cast<off_t>(at)) == 1);
    octet = static_cast<char>(octet ^ 1);
    REQUIRE(::pwrite(file_, &octet, 1, static_cast<off_t>(at)) == 1);
  }
  void cut(std::uint64_t size) const { REQUIRE(::ftruncate(file_, static_cast<off_t>(size)) == 0); }

private:
  std::filesystem::path path_;
  int file_;
};

}  // namespace

TEST_CASE("a store goes into a stream, and comes back as it was", "[backup]") {
  const scratch_directory from, away, to;
  fill(from);
  const scratch_file file{away};
  const auto written = write_archive({from.path(), file.from_start(), "file", "(a note)"});
  REQUIRE(written.has_value());
  CHECK(*written == file.size());
  const auto back = restore_archive(file.from_start(), "file", to.path());
  REQUIRE(back.has_value());
  CHECK(back->note == "(a note)");
  CHECK(back->size == *written);
  const auto report = verify(to.path());
  REQUIRE(report.has_value());
  CHECK(report->clean());
  CHECK(report->messages == 1000);

  const auto again = restore_archive(file.from_start(), "file", to.path());
  REQUIRE_FALSE(again.has_value());
  CHECK(again.error().code == errc::refused);
  CHECK(again.error().text.find("already, and it will not be overwritten") != std::string::npos);
}

TEST_CASE("a stream that is damaged, cut off or none at all becomes no store", "[backup]") {
  const scratch_directory from, away;
  fill(from);
  const scratch_file file{away};
  REQUIRE(write_archive({from.path(), file.from_start(), "file", ""}).has_value());
  const auto size = file.size();
  const auto refused_with = [&](std::string_view part) {
    const scratch_directory to;
    const auto back = restore_archive(file.from_start(), "file", to.path());
    REQUIRE_FALSE(back.has_value());
    INFO(back.error().text);
    CHECK(back.error().text.find(part) != std::string::npos);
    CHECK(std::filesystem::is_empty(to.path()));
  };
  for (const auto at : {std::uint64_t{25}, size / 2, size - 1}) {
    file.change(at);
    refused_with("is damaged");
    file.change(at);
  }
  for (const auto left : {size - 1, size - 13, size / 2}) {
    file.cut(left);
    refused_with("truncated");
  }
  file.cut(10);
  refused_with("is not a Posthorn backup");
  file.cut(0);
  refused_with("is not a Posthorn backup");
}

}  // namespace posthorn::backup_test

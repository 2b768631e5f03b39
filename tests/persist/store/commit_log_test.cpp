#include "persist/store/commit_log.hpp"

#include "persist/tools/backup.hpp"
#include "persist/tools/verify.hpp"
#include "tests/persist/scratch.hpp"

#include <catch2/generators/catch_generators.hpp>

#include <fcntl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <string>
#include <vector>

namespace commit_log_test {

using namespace posthorn;

namespace {

using strings = std::vector<std::string>;

constexpr mailbox_id one{1};
constexpr const char* log_file = commit_log::file_name;

// Copies the files as a crash would leave them now.
void crash_into(const scratch_directory& from, const scratch_directory& to) {
  to.set_content(from.content());
  to.set_content(from.content(log_file), log_file);
}

// A store with "body 1" to "body 5" in its tables, and "six" and "seven" in its log alone.
std::unique_ptr<store> store_with_log(const scratch_directory& directory) {
  auto s = store_with_messages(directory, 5, small_map, small_log);
  REQUIRE(s->empty_log());
  REQUIRE(write(*s, one, {{append(6, "six")}, {}}));
  REQUIRE(write(*s, one, {{append(7, "seven")}, {{{2}, {2}}}}));
  return s;
}

bool log_syncs_fail = false, direct_writes_fail = false;

const strings expected{"body 1", "body 3", "body 4", "body 5", "six", "seven"};

}  // namespace

// Stands before the system's own in this program.
extern "C" int fdatasync(int descriptor) {
  if (log_syncs_fail) {
    std::error_code failed;
    const auto file = std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(descriptor), failed);
    if (file.filename() == log_file) {
      errno = EIO;
      return -1;
    }
  }
  return static_cast<int>(::syscall(SYS_fdatasync, descriptor));
}

// A disk with sectors of 4,096 octets answers so.
extern "C" ssize_t pwrite(int descriptor, const void* octets, size_t size, off_t at) {
  if (direct_writes_fail && (::fcntl(descriptor, F_GETFL) & O_DIRECT) != 0) {
    errno = EINVAL;
    return -1;
  }
  return ::syscall(SYS_pwrite64, descriptor, octets, size, at);
}

TEST_CASE("a disk that refuses direct writes has a log all the same", "[log]") {
  const scratch_directory directory, after;
  store_settings settings{directory.path(), small_map, true};
  settings.log_size = small_log;
  auto s = store::open(settings).value();
  REQUIRE(write(*s, {a_queue(one, "one")}));
  REQUIRE(write(*s, one, {{append(1, "a")}, {}}));
  direct_writes_fail = true;
  const auto written = write(*s, one, {{append(2, "b")}, {}});
  direct_writes_fail = false;
  REQUIRE(written);
  CHECK(s->figures_of_log().commits == 2);
  crash_into(directory, after);
  CHECK(bodies(*open_store(after, small_map, small_log), one) == strings{"a", "b"});
}

TEST_CASE("what the log could not sync is in the tables, and never comes back from the log", "[log]") {
  const scratch_directory directory, after;
  store_settings settings{directory.path(), small_map, true};
  settings.log_size = small_log;
  auto s = store::open(settings);
  REQUIRE(s);
  REQUIRE(write(**s, {a_queue(one, "one")}));
  log_syncs_fail = true;
  const auto written = write(**s, one, {{append(1, "a"), append(2, "b")}, {}});
  log_syncs_fail = false;
  CHECK((*s)->figures_of_log().fault != "");
  REQUIRE(written);
  REQUIRE(write(**s, one, {{}, {{{1}, {1}}}}));
  crash_into(directory, after);
  CHECK(bodies(*open_store(after, small_map, small_log), one) == strings{"b"});
}

TEST_CASE("a small commit touches the log alone, and is read with the tables", "[log]") {
  const scratch_directory directory;
  auto s = store_with_messages(directory, 5, small_map, small_log);
  REQUIRE(s->empty_log());
  const auto tables = directory.content();
  REQUIRE(write(*s, one, {{append(6, "six")}, {}}));
  REQUIRE(write(*s, one, {{append(7, "seven")}, {{{2}, {2}}}}));
  CHECK(directory.content() == tables);
  CHECK(bodies(*s, one) == expected);
  CHECK(s->survey(one).value().count == 6);
  const auto some = s->load(one, {{{3}, {6}}, 3, 1 << 20}).value();
  CHECK(some.size() == 3);
  CHECK(some.back().at == sequence{5});
  CHECK(s->load(one, {{{6}, {6}}, 3, 1 << 20}).value().size() == 1);

  REQUIRE(s->empty_log());
  CHECK(directory.content() != tables);
  CHECK(bodies(*s, one) == expected);
}

TEST_CASE("after a crash, the log is read, and its commits count once", "[log]") {
  const scratch_directory directory, after;
  auto s = store_with_log(directory);
  crash_into(directory, after);
  {
    auto next = open_store(after, small_map, small_log);
    CHECK(recover(*next).mailboxes.at(one).count == 6);
    CHECK(bodies(*next, one) == expected);
    // From here on, the old entries are none.
    REQUIRE(write(*next, one, {{}, {{{1}, {7}}}}));
    REQUIRE(write(*next, one, {{append(8, "eight")}, {}}));
    const scratch_directory later;
    crash_into(after, later);
    auto last = open_store(later, small_map, small_log);
    CHECK(bodies(*last, one) == strings{"eight"});
  }
  // What came into the tables with a later commit is not in the log any more.
  REQUIRE(write(*s, {a_queue({3}, "three")}));
  REQUIRE(write(*s, one, {{}, {{{6}, {7}}}}));
  crash_into(directory, after);
  auto next = open_store(after, small_map, small_log);
  CHECK(bodies(*next, one) == strings{"body 1", "body 3", "body 4", "body 5"});
}

TEST_CASE("a torn end of the log is its end, and damage before it is damage", "[log]") {
  const scratch_directory directory, after;
  const auto s = store_with_log(directory);
  crash_into(directory, after);
  auto log = directory.content(log_file);
  const auto entry = GENERATE(0, 1);
  CAPTURE(entry);
  log[static_cast<std::size_t>(entry) * commit_log::write_unit + 40] ^= 1;
  after.set_content(log, log_file);
  const auto opened = store::open({after.path(), small_map, false});
  if (entry == 1) {
    REQUIRE(opened);
    CHECK(bodies(**opened, one) == strings{"body 1", "body 2", "body 3", "body 4", "body 5", "six"});
    return;
  }
  REQUIRE_FALSE(opened);
  CHECK(opened.error().code == errc::corrupted);
  CHECK(opened.error().text.find("commit 1 in recent.log is damaged") != std::string::npos);
  const auto report = verify(after.path());
  REQUIRE(report);
  CHECK_FALSE(report->clean());
}

TEST_CASE("a power cut that destroys the sector of the last write leaves earlier commits whole", "[log]") {
  const scratch_directory directory, after;
  const auto s = store_with_log(directory);
  crash_into(directory, after);
  auto log = directory.content(log_file);
  constexpr std::size_t physical_sector = 4096;
  const auto end = log_size(std::as_bytes(std::span{log}));
  CHECK(end == 2 * physical_sector);
  std::fill_n(log.begin() + static_cast<std::ptrdiff_t>(end - physical_sector), physical_sector, 'x');
  after.set_content(log, log_file);
  auto next = open_store(after, small_map, small_log);
  CHECK(bodies(*next, one) == strings{"body 1", "body 2", "body 3", "body 4", "body 5", "six"});
}

TEST_CASE("a copy has what only the log has, and so does a look at a store", "[log][backup]") {
  const scratch_directory directory, after, copy;
  auto s = store_with_log(directory);
  REQUIRE(back_up({directory.path(), copy.path() / "store"}));
  auto copied = store::open({copy.path() / "store", small_map, false});
  REQUIRE(copied);
  CHECK(bodies(**copied, one) == expected);

  crash_into(directory, after);
  const auto report = verify(after.path());
  REQUIRE(report);
  CHECK(report->clean());
  CHECK(report->messages == 6);
  CHECK(report->to_be_erased == 1);
  CHECK(report->logged == 2);
}

TEST_CASE("a full log is taken over by the tables, and goes on", "[log]") {
  const scratch_directory directory, after;
  auto s = store_with_messages(directory, 0, small_map, small_log);
  for (std::uint64_t n = 11; n <= 5010; ++n) {
    REQUIRE(write(*s, one, {{append(n, "body")}, {{{n - 10}, {n - 10}}}}));
  }
  CHECK(bodies(*s, one).size() == 10);
  crash_into(directory, after);
  auto next = open_store(after, small_map, small_log);
  CHECK(bodies(*next, one).size() == 10);
}

TEST_CASE("without room for a log, the tables take everything", "[log]") {
  const scratch_directory directory;
  store_settings settings{directory.path(), small_map, false};
  settings.log_size = 0;
  {
    auto s = store::open(settings);
    REQUIRE(s);
    REQUIRE(write(**s, {a_queue(one, "one")}));
    REQUIRE(write(**s, one, {{append(1, "a")}, {}}));
    CHECK_FALSE(std::filesystem::exists(directory.path() / log_file));
  }
  auto s = store::open(settings);
  REQUIRE(s);
  CHECK(bodies(**s, one) == strings{"a"});
}

TEST_CASE("a few small commits behind a large one of one mailbox go into the tables, too", "[log]") {
  const scratch_directory directory;
  auto s = store_with_messages(directory, 0, small_map, small_log);
  std::uint64_t last = 0;
  const auto write_more = [&](int count) {
    journal_batch batch;
    for (int i = 0; i < count; ++i) batch.appends.push_back(append(++last, "body"));
    const auto written = write(*s, one, std::move(batch));
    REQUIRE(written);
  };
  const auto before = s->figures_of_log().commits;
  for (const int count : {600, 1, 1, 1, 1}) write_more(count);
  CHECK(s->figures_of_log().commits == before);
  write_more(1);
  CHECK(s->figures_of_log().commits == before + 1);
  CHECK(bodies(*s, one).size() == last);
}

TEST_CASE("a commit that is spread over many mailboxes goes into the log, and the same for one does not",
          "[persist]") {
  scratch_directory directory;
  const auto s = store_with_messages(directory, 0, small_map, small_log);
  const std::uint64_t mailbox_count = GENERATE(1U, 100U);
  std::vector<journal_batch> batches(mailbox_count);
  for (std::uint64_t n = 0; n < 1000; ++n)
    batches[n % mailbox_count].appends.push_back(append(n + 1, "body"));
  std::vector<mailbox_write> writes;
  for (auto& batch : batches) writes.push_back({{writes.size() + 1}, &batch});
  REQUIRE(s->commit({.mailboxes = writes}));
  CHECK(s->figures_of_log().commits == (mailbox_count == 1 ? 0 : 1));
  CHECK(bodies(*s, one).size() == 1000 / mailbox_count);
}

}  // namespace commit_log_test

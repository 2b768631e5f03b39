#include "persist/lmdb/read_ahead.hpp"
#include "tests/persist/scratch.hpp"

#include <catch2/generators/catch_generators.hpp>

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include <vector>

namespace posthorn::recovery_test {
namespace {

constexpr std::uint64_t message_count = 12'000;

void fill(const scratch_directory& directory) {
  const auto s = open_store(directory);
  REQUIRE(write(*s, {a_queue({1}, "q")}).has_value());
  for (std::uint64_t first = 1; first < message_count; first += 2000) {
    journal_batch batch;
    for (std::uint64_t at = first; at < first + 2000; ++at)
      batch.appends.push_back(append(at, std::string(1500, 'x')));
    const auto written = write(*s, {1}, std::move(batch));
    REQUIRE(written.has_value());
  }
}

// As after the machine was started. False: it lies where it cannot be forgotten, as in a tmpfs.
bool drop_from_memory(const std::filesystem::path& file) {
  const int descriptor = ::open(file.c_str(), O_RDWR);
  ::fsync(descriptor);
  ::posix_fadvise(descriptor, 0, 0, POSIX_FADV_DONTNEED);
  const auto size = std::filesystem::file_size(file);
  auto* const map = ::mmap(nullptr, size, PROT_READ, MAP_SHARED, descriptor, 0);
  std::vector<unsigned char> resident((size + 4095) / 4096);
  ::mincore(map, size, resident.data());
  ::munmap(map, size);
  ::close(descriptor);
  return std::count(resident.begin(), resident.end(), 0) >
         static_cast<std::ptrdiff_t>(resident.size() * 9 / 10);
}

long disk_reads() {
  rusage used{};
  ::getrusage(RUSAGE_SELF, &used);
  return used.ru_majflt;
}

}  // namespace

TEST_CASE("a cold store is not read page by page at the start", "[recovery]") {
  const scratch_directory directory;
  fill(directory);
  const auto pages = static_cast<long>(std::filesystem::file_size(directory.path() / "data.mdb") / 4096);
  if (!drop_from_memory(directory.path() / "data.mdb")) {
    WARN("this file system keeps its files in memory");
    return;
  }
  const auto s = open_store(directory);
  const auto before = disk_reads();
  CHECK(recover(*s).message_count == message_count);
  CHECK(disk_reads() - before < pages / 8);
}

TEST_CASE("a cold backlog is not read page by page", "[recovery]") {
  const std::size_t body_size = GENERATE(100U, 1500U, 20'000U, 300'000U);
  CAPTURE(body_size);
  const scratch_directory directory;
  const std::uint64_t count_at_once = 2'000'000 / (body_size + 100), count = 8 * count_at_once;
  {
    const auto s = open_store(directory);
    REQUIRE(write(*s, {a_queue({1}, "q")}).has_value());
    for (std::uint64_t first = 1; first < count; first += count_at_once) {
      journal_batch batch;
      for (auto at = first; at < first + count_at_once; ++at)
        batch.appends.push_back(append(at, std::string(body_size, 'x')));
      const auto written = write(*s, {1}, std::move(batch));
      REQUIRE(written.has_value());
    }
    REQUIRE(s->empty_log().has_value());
  }
  if (!drop_from_memory(directory.path() / "data.mdb")) {
    WARN("this file system keeps its files in memory");
    return;
  }
  const auto s = open_store(directory);
  const auto before = disk_reads();
  for (std::uint64_t next = 1; next <= count;) {
    const auto chunk = s->load({1}, {{{next}, {count}}, load_request::count_most, load_request::size_most});
    REQUIRE(chunk.has_value());
    next += chunk->size();
  }
  const auto pages = static_cast<long>(count * (body_size + 100) / 4096);
  CHECK(disk_reads() - before < pages / 4);
}

TEST_CASE("whoever waits for the start hears how far it is", "[recovery]") {
  const scratch_directory directory;
  fill(directory);
  std::vector<recovery_progress> told;
  store_settings settings{directory.path(), small_map, false};
  settings.on_progress = [&](const recovery_progress& now) { told.push_back(now); };
  const auto s = store::open(settings);
  REQUIRE(s.has_value());
  recover(**s);
  REQUIRE(told.size() >= 10);
  for (std::size_t i = 0; i < told.size(); ++i) {
    CHECK(told[i].total == message_count);
    CHECK((i == 0 ? 0 : told[i - 1].read) < told[i].read);
  }
  CHECK(told.back().read > message_count * 9 / 10);
}

}  // namespace posthorn::recovery_test

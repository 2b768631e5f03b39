#include "tests/persist/replica_bench.hpp"

#include <catch2/generators/catch_generators.hpp>

namespace commit_writer_test {

using namespace posthorn;

TEST_CASE("a backlog of equal messages fills its pages, also before another mailbox", "[store]") {
  const auto [size, per_page] = GENERATE(table<std::size_t, std::size_t>({{1024, 3}, {1500, 2}, {800, 4}}));
  const scratch_directory directory;
  const auto s = store_with_messages(directory);
  if (GENERATE(false, true)) REQUIRE(write(*s, {2}, appends_of(1, 50, size)));
  const auto before = s->space(false).file_size;
  for (std::uint64_t first = 1; first <= 2000; first += 500)
    REQUIRE(write(*s, {1}, appends_of(first, first + 499, size)));
  CHECK(s->survey({1}).value().count == 2000);
  CHECK((s->space(false).file_size - before) / 4096 < 2000 / per_page * 11 / 10);
}

}  // namespace commit_writer_test

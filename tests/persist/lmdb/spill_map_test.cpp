#include "persist/lmdb/spill_map.hpp"

#include <catch2/catch_get_random_seed.hpp>
#include <catch2/catch_test_macros.hpp>

#include <filesystem>
#include <map>
#include <random>
#include <string>
#include <utility>
#include <vector>

namespace spill_map_test {

using namespace posthorn;

using entries = std::vector<std::pair<std::string, std::string>>;

entries listed(const spill_map& all, const std::string& prefix, const std::string& from) {
  entries out;
  all.each(prefix, from, [&out](auto key, auto value) {
    out.emplace_back(key, value);
    return true;
  });
  return out;
}

TEST_CASE("a spill map equals a plain map, before, during and after each flush", "[spill-map]") {
  std::mt19937 random{Catch::getSeed()};
  spill_map all{std::filesystem::temp_directory_path(), 16};
  std::map<std::string, std::string> model;
  int phase = 0, flushes = 0;
  bool is_written = false;
  for (int step = 0; step < 20'000; ++step) {
    const auto key = std::to_string(random() % 300);
    REQUIRE(all.find(key) == (model.contains(key) ? std::optional{model.at(key)} : std::nullopt));
    if (model.erase(key) != 0) {
      all.erase(key);
    } else {
      all.insert(key, model[key] = std::to_string(step));
    }
    if (random() % 1000 == 0 && all.clear()) model.clear();
    if (random() % 4 != 0) continue;
    if (phase == 0 && all.wants_flush()) {
      all.begin_flush();
      phase = 1;
    } else if (phase == 1) {
      // A flush that is left out stands for a full disk.
      is_written = random() % 4 != 0;
      if (is_written) REQUIRE(all.write_flush().has_value());
      phase = 2;
    } else if (phase == 2) {
      all.end_flush(is_written);
      flushes += is_written ? 1 : 0;
      phase = 0;
    }
    const auto prefix = key.substr(0, random() % 2);
    entries expected;
    for (auto at = model.lower_bound(key); at != model.end() && at->first.starts_with(prefix); ++at)
      expected.push_back(*at);
    REQUIRE(listed(all, prefix, key) == expected);
  }
  CHECK(flushes > 100);
}

TEST_CASE("a spill map keeps in memory what it cannot write", "[spill-map]") {
  spill_map all{"/nonexistent/directory", 1};
  all.insert("a", "1");
  all.begin_flush();
  CHECK_FALSE(all.write_flush().has_value());
  all.end_flush(false);
  all.insert("b", "2");
  CHECK(listed(all, "", "") == entries{{"a", "1"}, {"b", "2"}});
}

}  // namespace spill_map_test

#include "persist/tables/encrypted_map.hpp"

#include "persist/lmdb/keys.hpp"
#include "tests/base/test_keys.hpp"

#include <catch2/catch_test_macros.hpp>

#include <map>
#include <random>

namespace encrypted_map_test {

using namespace posthorn;
using entries = std::map<std::string, encrypted_map::value>;

namespace {

std::string key_in_map(const std::string& name) { return std::string{"mlines\0", 7} + name; }

encrypted_map::value value_of(std::string_view text) { return {as_key(text).begin(), as_key(text).end()}; }

std::vector<actor_entry> page_of(const entries& all, const std::string& prefix, const std::string& from,
                                 std::size_t count) {
  std::vector<actor_entry> out;
  for (auto at = all.lower_bound(std::max(prefix, from));
       at != all.end() && at->first.starts_with(prefix) && out.size() < count; ++at)
    out.push_back({at->first, at->second});
  return out;
}

struct stored_map {
  std::shared_ptr<key_ring> ring = test_key_ring({"/"});
  entries stored;
  std::size_t read_count = 0;
  encrypted_map map{ring->current("/"), "/actors/order/7", key_in_map(""),
                    [this](const std::string& key) -> std::optional<encrypted_map::value> {
                      ++read_count;
                      const auto found = stored.find(key);
                      if (found == stored.end()) return std::nullopt;
                      return found->second;
                    }};

  void set(const std::string& key, std::optional<encrypted_map::value> to) {
    map.set(key, std::move(to), [this](const std::string& at, std::optional<encrypted_map::value> next) {
      stored.erase(at);
      if (next) stored.emplace(at, std::move(*next));
    });
  }
};

}  // namespace

TEST_CASE("an encrypted map reads like a sorted map, and leaves nothing when it is emptied", "[encryption]") {
  std::mt19937 random{1};
  // Long keys make the tree deep.
  const auto any_key = [&random] {
    const auto number = random() % 600;
    return key_in_map(std::to_string(number) + std::string(number % 3 * 95, '\xfe'));
  };
  stored_map s;
  entries expected;
  for (unsigned step = 0; step < 6000; ++step) {
    const auto key = any_key();
    if (random() % 10 < (step / 1500 % 2 == 0 ? 1U : 9U)) {
      s.set(key, std::nullopt);
      expected.erase(key);
    } else {
      s.set(key, expected[key] = value_of(std::to_string(step)));
    }
    REQUIRE(s.map.get(key).has_value() == expected.contains(key));
    const auto prefix = key_in_map(step % 2 == 0 ? "" : "3"), from = step % 3 == 0 ? "" : any_key();
    REQUIRE(s.map.page(prefix, from, 9, {}) == page_of(expected, prefix, from, 9));
  }
  CHECK(s.map.page(key_in_map(""), "", SIZE_MAX, {}) == page_of(expected, "", "", SIZE_MAX));
  for (const auto& one : expected) s.set(one.first, std::nullopt);
  CHECK(s.map.is_empty());
  CHECK(s.stored.empty());
}

TEST_CASE("an encrypted map names no entry by its key, and reads few entries for a page", "[encryption]") {
  stored_map s;
  for (int number = 19'999; number >= 10'000; --number)
    s.set(key_in_map("MARKER" + std::to_string(number)), value_of("1"));
  const auto prefix = encrypted_map::stored_prefix(key_in_map(""));
  for (const auto& one : s.stored) {
    REQUIRE(one.first.starts_with(prefix));
    REQUIRE(one.first.find("MARKER") == std::string::npos);
  }
  s.read_count = 0;
  CHECK(s.map.page(key_in_map(""), key_in_map("MARKER15000"), 1, {}).at(0).key == key_in_map("MARKER15000"));
  CHECK(s.read_count <= 6);
}

TEST_CASE("a page of an encrypted map includes the entries that still have clear keys", "[encryption]") {
  stored_map s;
  entries clear, all;
  for (const auto* name : {"a", "c", "e"}) all[key_in_map(name)] = clear[key_in_map(name)] = value_of("old");
  for (const auto* name : {"b", "d"}) s.set(key_in_map(name), all[key_in_map(name)] = value_of("new"));
  const auto prefix = key_in_map("");
  for (std::size_t count = 0; count < 7; ++count)
    CHECK(s.map.page(prefix, "", count, page_of(clear, prefix, "", count)) ==
          page_of(all, prefix, "", count));
}

}  // namespace encrypted_map_test

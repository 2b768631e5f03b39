#include "gateway/mqtt/topic.hpp"

#include "gateway/mqtt/retained_keys.hpp"
#include "gateway/mqtt/topic_tree.hpp"
#include "mailbox/routing/topic_patterns.hpp"

#include <catch2/catch_test_macros.hpp>

#include <set>
#include <vector>

namespace mqtt_topic_test {

using namespace posthorn::mqtt;

namespace {

// Returns every valid name of one to three levels from a small alphabet.
std::vector<std::string> all_names(bool (*is_valid)(std::string_view)) {
  const std::vector<std::string> levels{"", "a", "a.b", "$s", "*", "+", "#"};
  auto names = levels;
  for (std::size_t i = 0; i < levels.size() * (1 + levels.size()); ++i) {
    for (const auto& level : levels) names.push_back(names[i] + '/' + level);
  }
  std::erase_if(names, [&](const std::string& name) { return !is_valid(name); });
  return names;
}

bool is_bound(std::string_view filter, std::string_view topic) {
  posthorn::topic_patterns patterns;
  patterns.add(binding_key_of(filter), "binding", nullptr);
  bool found = false;
  patterns.for_each_match(routing_key_of(topic), [&](const auto&) { found = true; });
  return found;
}

}  // namespace

TEST_CASE("MQTT topics and filters are checked for wildcards, encoding and size", "[mqtt]") {
  for (const auto* topic : {"/", "a b", "$SYS/x", "größe"}) CHECK(is_valid_topic(topic));
  for (const auto* topic : {"", "+", "a/#", "a+b", "\xC0\x80"}) CHECK_FALSE(is_valid_topic(topic));
  for (const auto* filter : {"#", "+", "+/+/#", "a//+"}) CHECK(is_valid_filter(filter));
  for (const auto* filter : {"", "#/", "a#", "+a", "a/#/b", "\xFF"}) CHECK_FALSE(is_valid_filter(filter));
  CHECK_FALSE(is_valid_topic({"a\0", 2}));
  CHECK(is_valid_topic(std::string(4096, '/')));
  CHECK_FALSE(is_valid_topic(std::string(4097, 'a')));
  CHECK(is_valid_filter(std::string(255, '/')));
  CHECK_FALSE(is_valid_filter(std::string(256, '/')));
}

TEST_CASE("a shared MQTT filter has a group and a filter", "[mqtt]") {
  CHECK(parse_filter("$share/g/a/#").value().group == "g");
  CHECK(parse_filter("$share/g/a/#").value().filter == "a/#");
  CHECK(parse_filter("$shared/g").value().group.empty());
  for (const auto* text : {"$share/", "$share/g", "$share/g/", "$share//a", "$share/+/a", "$share/g/a#"})
    CHECK_FALSE(parse_filter(text));
}

TEST_CASE("MQTT filters match by levels [mqtt 15]", "[mqtt]") {
  for (const auto* filter : {"a/b", "a/+", "+/+", "#", "a/#", "a/b/#"}) CHECK(matches(filter, "a/b"));
  for (const auto* filter : {"a", "+", "a.b", "a/b/+", "a/b/", "A/b", "a/*"})
    CHECK_FALSE(matches(filter, "a/b"));
  CHECK(matches("+/+", "/"));
  CHECK(matches("$s/#", "$s/a"));
  CHECK(matches("a/+", "a/$s"));
  CHECK_FALSE(matches("#", "$s/a"));
  CHECK_FALSE(matches("+/a", "$s/a"));
}

TEST_CASE("MQTT topics translate to keys, and long filters are cut at a level", "[mqtt]") {
  CHECK(routing_key_of("a/b.c") == "a.b/c");
  CHECK(topic_of("a.b/c") == "a/b.c");
  CHECK(permission_key_of("a.b/+/#") == "a/b.*.#");
  const std::string level(253, 'x');
  CHECK(binding_key_of(level + "/y") == level + ".y");
  CHECK(binding_key_of(level + "/yz") == level + ".#");
  CHECK(binding_key_of(level + "x/y") == "#");
  CHECK(is_bound("/" + level + "/+/z", "/" + level + "/y/z"));
  CHECK_FALSE(is_bound("a/+", "a.b"));
}

TEST_CASE("the MQTT topic tree and binding keys agree with matching one filter at a time", "[mqtt]") {
  const auto filters = all_names(is_valid_filter);
  topic_tree<std::string> tree;
  for (const auto& filter : filters) REQUIRE(tree.add(filter, filter));
  for (const auto& topic : all_names(is_valid_topic)) {
    INFO(topic);
    std::multiset<std::string> expected, found;
    for (const auto& filter : filters) {
      if (matches(filter, topic)) REQUIRE(is_bound(*expected.insert(filter), topic));
    }
    tree.match(topic, [&](const std::string& filter) { found.insert(filter); });
    REQUIRE(found == expected);
  }
  std::size_t listed = 0;
  tree.for_each(
      [&](const std::string& filter, const std::string& value) { listed += filter == value ? 1U : 0U; });
  CHECK(listed == filters.size());
  for (const auto& filter : filters) REQUIRE(tree.remove(filter, filter));
  CHECK(tree.empty());
}

TEST_CASE("the MQTT topic tree reports the first and the last value of a filter", "[mqtt]") {
  topic_tree<int> tree;
  CHECK(tree.add("a/b/c", 1));
  CHECK(tree.add("a/+", 1));
  CHECK_FALSE(tree.add("a/+", 1));
  CHECK_FALSE(tree.add("a/+", 2));
  CHECK_FALSE(tree.remove("a", 1));
  CHECK_FALSE(tree.remove("a/+", 3));
  CHECK_FALSE(tree.remove("a/+", 1));
  CHECK(tree.any("a/b"));
  CHECK(tree.remove("a/+", 2));
  CHECK_FALSE(tree.any("a/b"));
  CHECK(tree.any("a/b/c"));
}

namespace {

// Returns the keys that a search visits.
std::set<std::string> searched_keys(const std::set<std::string>& keys, std::string_view filter) {
  std::set<std::string> visited;
  for (std::optional cursor{first_cursor(filter)}; cursor;) {
    const auto at = keys.upper_bound(*cursor);
    if (at == keys.end()) break;
    if (!visited.insert(*at).second) FAIL("the search repeats " << *at);
    cursor = next_cursor(filter, *at);
  }
  return visited;
}

}  // namespace

TEST_CASE("the search for retained messages finds every match [mqtt 11]") {
  const auto topics = all_names(is_valid_topic);
  // The long prefixes move the end of a key's plain part through the levels.
  for (const std::size_t size : {0U, 1U, 155U, 157U, 158U, 159U, 170U}) {
    const auto prefix = size == 0 ? "" : std::string(size, 'x') + '/';
    std::set<std::string> keys;
    for (const auto& topic : topics) keys.insert(retained_key_of(prefix + topic));
    for (const auto& filter : all_names(is_valid_filter)) {
      const auto visited = searched_keys(keys, prefix + filter);
      for (const auto& topic : topics) {
        if (!matches(prefix + filter, prefix + topic)) continue;
        const auto key = retained_key_of(prefix + topic);
        CAPTURE(size, filter, topic);
        REQUIRE(visited.contains(key));
        REQUIRE(next_cursor(prefix + filter, key) == key);
      }
    }
  }
}

TEST_CASE("the search for retained messages skips the levels that cannot match") {
  std::set<std::string> keys;
  for (int n = 0; n < 4000; ++n)
    keys.insert("plant/" + std::to_string(n % 4) + "/pump" + std::to_string(n) + "/rpm");
  for (const auto* filter : {"plant/+/pump23/set", "+/+/pump2345/#", "plant/+", "+/9/#"})
    CHECK(searched_keys(keys, filter).size() <= 12);
}

}  // namespace mqtt_topic_test

#include "mailbox/routing/id_pattern.hpp"

#include "mailbox/routing/topology.hpp"

#include <catch2/catch_test_macros.hpp>

#include <random>

namespace id_pattern_test {

using namespace posthorn;

std::string captured(std::string_view pattern, std::string_view key) {
  return std::string{id_pattern{pattern}.match(key).value_or("(none)")};
}

TEST_CASE("an id pattern captures one word of the routing key", "[topology]") {
  CHECK(captured("a.{id}", "a.7") == "7");
  CHECK(captured("a.{id}", "a.").empty());
  CHECK(captured("a.{id}", "a.7.b") == "(none)");
  CHECK(captured("#.{id}", "a.b.7") == "7");
  CHECK(captured("#.{id}.b.#", "a.7.b.8.b") == "7");
  CHECK(captured("*.{id}.#", "a.7") == "7");
}

TEST_CASE("an id pattern matches the same keys as its binding", "[topology]") {
  std::mt19937 random{1};
  const std::vector<std::string> words{"a", "b", "", "*", "#"};
  const auto some_words = [&] {
    std::string out;
    for (auto left = random() % 4; left != 0; --left) out += words[random() % words.size()] + '.';
    return out;
  };
  for (int round = 0; round < 5000; ++round) {
    auto text = some_words() + "{id}." + some_words(), key = some_words() + some_words();
    text.pop_back();
    if (!key.empty()) key.pop_back();
    const id_pattern pattern{text};
    topic_patterns bound;
    bound.add(pattern.binding_key(), "", std::make_shared<const binding_definition>());
    bool is_routed = false;
    bound.for_each_match(key, [&is_routed](const binding_ptr&) { is_routed = true; });
    CAPTURE(text, key);
    REQUIRE(pattern.match(key).has_value() == is_routed);
  }
}

}  // namespace id_pattern_test

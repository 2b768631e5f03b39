#include "actors/fair_sharing.hpp"

#include <catch2/catch_test_macros.hpp>

#include <string>

namespace fair_sharing_test {

TEST_CASE("the actors of thousands of mailboxes and all others take turns", "[scheduler]") {
  posthorn::two_lines<char> waiting;
  for (const char c : {'1', '2', '3', '4', '5'}) waiting.push(c, true);
  waiting.push('a', false);
  waiting.push('b', false);
  std::string order;
  while (!waiting.empty()) order += waiting.pop();
  CHECK(order == "a1b2345");
  waiting.push('c', false);
  CHECK(waiting.pop() == 'c');
}

}  // namespace fair_sharing_test

#include "posthorn/lease.hpp"

#include "posthorn/node.hpp"
#include "posthorn/testing.hpp"

#include <catch2/catch_test_macros.hpp>

#include <string>

namespace lease_test {

using namespace posthorn;
using namespace std::chrono_literals;

namespace {

struct view {
  std::string holder;
  std::uint64_t fence = 0;
  bool yours = false;
};

template <class Question, class Fill>
view ask(test_node& node, Fill fill) {
  const auto held = node.ask<Question, lease::Held>("lease/backup", fill);
  return {held.get().getHolder().cStr(), held.get().getFence(), held.get().getYours()};
}
view acquire(test_node& node, const char* who, std::chrono::milliseconds time = 30s) {
  return ask<lease::Acquire>(node, [&](lease::Acquire::Builder m) {
    m.setHolder(who);
    m.setMilliseconds(static_cast<std::uint64_t>(time.count()));
  });
}
view show(test_node& node) {
  return ask<lease::Show>(node, [](auto) {});
}

}  // namespace

TEST_CASE("one at a time has a lease, and each new holder has a higher number", "[lease]") {
  test_node node;
  node.add(leases());
  const auto a = acquire(node, "a");
  CHECK(a.yours);
  CHECK(a.fence == 1);
  const auto b = acquire(node, "b");
  CHECK_FALSE(b.yours);
  CHECK(b.holder == "a");
  node.advance(20s);
  CHECK(acquire(node, "a").fence == 1);  // renewed
  node.advance(20s);
  CHECK(show(node).holder == "a");
  node.crash_and_restart(1s);
  CHECK_FALSE(acquire(node, "b").yours);
  node.advance(10s);
  CHECK(show(node).holder.empty());
  const auto later = acquire(node, "b");
  CHECK(later.yours);
  CHECK(later.fence == 2);
}

TEST_CASE("a lease is given back by its holder alone, and a set clock changes nothing", "[lease]") {
  test_node node;
  node.add(leases());
  const auto release = [&](const char* who, std::uint64_t fence) {
    return ask<lease::Release>(node, [&](lease::Release::Builder m) {
      m.setHolder(who);
      m.setFence(fence);
    });
  };
  CHECK(acquire(node, "a").yours);
  node.set_wall_clock(2h);
  node.advance(10s);
  CHECK(show(node).holder == "a");
  CHECK(release("b", 1).holder == "a");
  CHECK(release("a", 7).holder == "a");
  CHECK(release("a", 1).holder.empty());
  CHECK(acquire(node, "b").fence == 2);
}

}  // namespace lease_test

#include "management/live/live_tree.hpp"

#include "tests/management/management_under_test.hpp"

#include <catch2/catch_test_macros.hpp>

#include <map>
#include <string>

namespace live_tree_test {

using namespace posthorn;
using namespace posthorn::http;

namespace {

// A tree that a test makes: supervisors with their children.
struct forest final : live_view {
  std::map<std::string, std::vector<live_child>> groups;
  std::map<std::string, live_failure> failures;
  mutable int looks = 0;

  std::int64_t started_at() const override { return 1; }
  live_health health() const override { return {}; }
  result<live_group> look(std::string_view path, std::size_t named_max,
                          const std::function<void(const live_child&)>& visit) const override {
    ++looks;
    const auto found = groups.find(std::string{path});
    if (found == groups.end()) return error{errc::unreachable, "no supervisor"};
    live_group out{std::string{path}, "dynamic", 3, 5, std::chrono::milliseconds{5000}};
    for (auto child : found->second) {
      out.slots = std::max<std::size_t>(out.slots, child.slot + 1);
      if (found->second.size() > named_max && !child.is_supervisor && child.state == 2) child.name.clear();
      visit(child);
    }
    out.children = found->second.size();
    return out;
  }
  std::optional<live_failure> find_failure(std::string_view path) const override {
    const auto found = failures.find(std::string{path});
    return found == failures.end() ? std::nullopt : std::optional{found->second};
  }
  std::vector<std::string> list_unable() const override { return {}; }
  std::uint64_t unable_version() const override { return 0; }
  std::shared_ptr<void> follow(std::function<void(const std::string&)>) override { return nullptr; }
};

live_child child(std::uint32_t slot, std::string name, std::uint8_t state = 2) {
  live_child out;
  out.slot = slot;
  out.name = std::move(name);
  out.state = state;
  return out;
}
live_child group(std::uint32_t slot, std::string name) {
  auto out = child(slot, std::move(name));
  out.is_supervisor = true;
  return out;
}

using octets = std::vector<std::uint8_t>;

}  // namespace

TEST_CASE("a cell says the state, the class of a figure, and a late failure", "[live]") {
  auto one = child(0, "a");
  CHECK(cell_of(one, 0, false, 0) == 2);
  CHECK(cell_of(one, 1, false, 0) == (2 | 1 << 3));
  CHECK(cell_of(one, 99, false, 0) == (2 | 2 << 3));
  CHECK(cell_of(one, 1000, false, 0) == (2 | 4 << 3));
  CHECK(cell_of(one, 1'000'000'000, false, 0) == (2 | 4 << 3));
  CHECK(cell_of(one, 0, true, 0) == 3);
  one.failed_at = 1000;
  CHECK(cell_of(one, 0, false, 60'999) == (2 | 0x40));
  CHECK(cell_of(one, 0, false, 61'000) == 2);
}

TEST_CASE("one cell for several shows the worst of them", "[live]") {
  constexpr std::uint8_t idle = 2, busy = 2 | 4 << 3, failed = 6, trying = 3, nobody = 0x80, late = 0x42;
  CHECK(merged_cells({idle, busy, failed, trying, nobody, late, idle}, 3) == octets{failed, trying, idle});
  CHECK(merged_cells({idle, busy, nobody, idle}, 2) == octets{busy, idle});
  CHECK(merged_cells({idle, failed}, 1) == octets{idle, failed});
}

TEST_CASE("groups keep their numbers, and free slots are empty", "[live]") {
  forest node;
  node.groups["/"] = {child(0, "journal"), group(1, "queues"), group(2, "amqp")};
  node.groups["/queues"] = {child(0, "a"), child(3, "b")};
  node.groups["/amqp"] = {};
  no_actors actors;
  live_tree tree{node, actors, "/", live_figure::waiting, 1000};
  REQUIRE(tree.look(0, {}).has_value());
  auto seen = tree.picture();
  REQUIRE(seen->rows.size() == 3);
  CHECK(seen->rows[0].key == "1");
  CHECK(seen->rows[1].text.find(R"("parent":1,"slot":1,"path":"/queues")") != std::string::npos);
  CHECK(seen->groups[1].octets == octets{2, 0x80, 0x80, 2});
  node.groups["/"].erase(node.groups["/"].begin() + 1);
  node.groups["/"].push_back(group(1, "new"));
  node.groups["/new"] = {};
  REQUIRE(tree.look(1000, {}).has_value());
  seen = tree.picture();
  REQUIRE(seen->rows.size() == 3);
  CHECK(seen->rows[1].key == "3");
  CHECK(seen->rows[2].key == "4");
}

TEST_CASE("an actor that has just failed is seen without a look at all others", "[live]") {
  forest node;
  node.groups["/"] = {group(0, "queues")};
  auto& queues = node.groups["/queues"];
  for (std::uint32_t slot = 0; slot < 10'000; ++slot)
    queues.push_back(child(slot, "q" + std::to_string(slot)));
  no_actors actors;
  live_tree tree{node, actors, "/", live_figure::waiting, 60'000};
  REQUIRE(tree.look(0, {}).has_value());
  CHECK(tree.down().empty());
  const auto before = tree.picture()->version;
  const auto looks = node.looks;
  node.failures["/queues/q7"] = {.path = "/queues/q7", .slot = 7, .state = "backing_off"};
  tree.look_at({"/queues/q7", "/elsewhere/a"}, 100, {});
  CHECK(node.looks == looks);
  CHECK(tree.picture()->version != before);
  CHECK(tree.picture()->groups[1].octets[7] == (3 | 0x40));
  CHECK(tree.down() == std::vector<std::string>{"/queues/q7"});
  // No scan has seen this one yet.
  node.failures["/queues/new"] = {.path = "/queues/new", .slot = 10'001, .state = "backing_off"};
  tree.look_at({"/queues/new"}, 200, {});
  CHECK(node.looks == looks);
  CHECK(tree.picture()->groups[1].octets.at(10'001) == (3 | 0x40));
  CHECK(tree.down().size() == 2);
}

TEST_CASE("an actor that runs and cannot get on counts as one that is tried again", "[live]") {
  forest node;
  node.groups["/"] = {child(0, "a"), child(1, "b")};
  node.failures["/b"] = {.path = "/b", .slot = 1, .state = "running"};
  no_actors actors;
  live_tree tree{node, actors, "/", live_figure::waiting, 1000};
  REQUIRE(tree.look(0, {"/b", "/b/c"}).has_value());
  CHECK(tree.picture()->groups[0].octets == octets{2, 3});
  CHECK(tree.down() == std::vector<std::string>{"/b"});
}

TEST_CASE("a tree can omit the outboxes that are not down", "[live]") {
  forest node;
  auto& all = node.groups["/"];
  all = {child(0, "own"), child(1, "other"), child(2, "broken", 6)};
  all[1].is_outbox = all[2].is_outbox = true;
  no_actors actors;
  for (const bool hides : {false, true}) {
    live_tree tree{node, actors, "/", live_figure::waiting, 1000, hides};
    REQUIRE(tree.look(0, {}).has_value());
    CHECK(tree.picture()->groups[0].octets == (hides ? octets{2, 0x80, 6} : octets{2, 2, 6}));
    CHECK(tree.picture()->rows[0].text.find(hides ? R"("children":2)" : R"("children":3)") !=
          std::string::npos);
  }
}

TEST_CASE("more children than cells share them", "[live]") {
  forest node;
  for (std::uint32_t slot = 0; slot < 100; ++slot) node.groups["/"].push_back(child(slot, "c"));
  no_actors actors;
  live_tree tree{node, actors, "/", live_figure::waiting, 30};
  REQUIRE(tree.look(0, {}).has_value());
  CHECK(tree.picture()->around == R"("in_cell":4)");
  CHECK(tree.picture()->groups[0].octets.size() == 25);
}

TEST_CASE("a path without a supervisor has no tree", "[live]") {
  forest node;
  no_actors actors;
  live_tree tree{node, actors, "/none", live_figure::waiting, 30};
  CHECK_FALSE(tree.look(0, {}).has_value());
}

TEST_CASE("a large group is scanned less often, and sooner after an event", "[live]") {
  forest node;
  auto& all = node.groups["/"];
  for (std::uint32_t slot = 0; slot < 20'000; ++slot) all.push_back(child(slot, std::to_string(slot)));
  no_actors actors;
  live_tree tree{node, actors, "/", live_figure::waiting, 60'000};
  for (std::int64_t now = 1000; now <= 6000; now += 1000) REQUIRE(tree.look(now, {}).has_value());
  CHECK(node.looks == 2);
  tree.look_at({"/7"}, 6100, {});
  REQUIRE(tree.look(7000, {}).has_value());
  CHECK(node.looks == 2);
  REQUIRE(tree.look(9500, {}).has_value());
  CHECK(node.looks == 3);
}

}  // namespace live_tree_test

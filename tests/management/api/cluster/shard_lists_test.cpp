#include "management/api/cluster/shard_lists.hpp"

#include "base/json_text.hpp"

#include <catch2/catch_test_macros.hpp>

namespace shard_lists_test {

using namespace posthorn;

TEST_CASE("a joined page has each actor once, as its leader sees it, and the busiest first", "[shards]") {
  http::pages_of_nodes pages;
  pages[{1}] =
      json_value(R"({"actors": [{"name": "a"}, {"name": "b", "waiting": 0}], "next": null})").value();
  pages[{2}] =
      json_value(
          R"({"actors": [{"name": "z", "waiting": 9}, {"name": "b", "waiting": 1}, {"name": "c"}], "next": "c"})")
          .value();
  const auto leader_of = [](const std::string&) { return node_number{2}; };
  CHECK(json_text(http::joined_actor_pages(pages, 2, "waiting", leader_of)) ==
        R"({"actors":[{"name":"z","waiting":9},{"name":"b","waiting":1},{"name":"a"}],"next":"b"})");
}

}  // namespace shard_lists_test

#include "management/live/live_updates.hpp"

#include <catch2/catch_test_macros.hpp>

#include <string>

namespace live_updates_test {

using namespace posthorn::http;

namespace {

live_snapshot rows(std::vector<live_snapshot::row> all) {
  live_snapshot out;
  out.rows = std::move(all);
  return out;
}

live_snapshot cells(std::vector<std::uint8_t> octets) {
  live_snapshot out;
  out.groups.push_back({7, std::move(octets)});
  return out;
}

std::string text_of(const std::vector<live_frame>& frames) {
  std::string out;
  for (const auto& frame : frames) out += frame.is_binary ? "<cells>" : frame.octets;
  return out;
}

std::string octets(std::initializer_list<int> all) {
  std::string out;
  for (const int one : all) out += static_cast<char>(one);
  return out;
}

}  // namespace

TEST_CASE("a browser is told all first, and then what has changed", "[live]") {
  live_updates answer{1};
  CHECK(text_of(answer.tell(rows({{"a", "1"}, {"b", "2"}}), 5)) ==
        R"({"id":1,"seq":1,"at":5,"all":{"a":1,"b":2}})");
  CHECK(answer.tell(rows({{"a", "1"}, {"b", "2"}}), 6).empty());
  CHECK(text_of(answer.tell(rows({{"a", "1"}, {"c", "3"}}), 7)) ==
        R"({"id":1,"seq":2,"at":7,"set":{"c":3},"gone":["b"]})");
}

TEST_CASE("an empty list is told, so that nobody waits for it", "[live]") {
  live_updates answer{1};
  CHECK(text_of(answer.tell(rows({}), 5)) == R"({"id":1,"seq":1,"at":5,"all":{}})");
}

TEST_CASE("a slow browser gets fewer pictures, and never old ones", "[live]") {
  live_updates answer{1};
  CHECK(answer.tell(rows({{"a", "1"}}), 1).size() == 1);
  CHECK(answer.tell(rows({{"a", "2"}}), 2).size() == 1);
  CHECK_FALSE(answer.may_tell());
  CHECK(answer.tell(rows({{"a", "3"}}), 3).empty());
  CHECK(answer.tell(rows({{"a", "4"}, {"b", "1"}}), 4).empty());
  answer.on_got(1);
  CHECK(text_of(answer.tell(rows({{"a", "5"}}), 5)) == R"({"id":1,"seq":3,"at":5,"set":{"a":5}})");
}

TEST_CASE("a browser cannot have got what was never sent", "[live]") {
  live_updates answer{1};
  CHECK(answer.tell(rows({{"a", "1"}}), 1).size() == 1);
  CHECK(answer.tell(rows({{"a", "2"}}), 1).size() == 1);
  answer.on_got(99);
  CHECK_FALSE(answer.may_tell());
  answer.on_got(2);
  answer.on_got(1);  // late
  CHECK(answer.may_tell());
  CHECK(answer.tell(rows({{"a", "3"}}), 1).size() == 1);
  CHECK(answer.may_tell());
}

TEST_CASE("the order of rows, and what stands around them, are told when they change", "[live]") {
  live_updates answer{1};
  auto now = rows({{"a", "1"}, {"b", "2"}});
  now.is_ordered = true;
  now.around = R"("total":2)";
  CHECK(text_of(answer.tell(now, 1)) ==
        R"({"id":1,"seq":1,"at":1,"all":{"a":1,"b":2},"order":["a","b"],"total":2})");
  std::swap(now.rows[0], now.rows[1]);
  CHECK(text_of(answer.tell(now, 2)) == R"({"id":1,"seq":2,"at":2,"order":["b","a"]})");
}

TEST_CASE("a picture that is one object has no keys", "[live]") {
  live_updates answer{1};
  auto now = rows({{"", R"({"ready":1})"}});
  now.is_object = true;
  CHECK(text_of(answer.tell(now, 1)) == R"({"id":1,"seq":1,"at":1,"all":{"ready":1}})");
  now.rows[0].text = R"({"ready":2})";
  CHECK(text_of(answer.tell(now, 2)) == R"({"id":1,"seq":2,"at":2,"set":{"ready":2}})");
}

TEST_CASE("a name of any octets is a key of JSON", "[live]") {
  live_updates answer{1};
  CHECK(text_of(answer.tell(rows({{"\"\n", "1"}}), 1)) == R"({"id":1,"seq":1,"at":1,"all":{"\"\n":1}})");
}

TEST_CASE("cells travel as octets, and changes as slots", "[live]") {
  live_updates answer{258};
  std::vector<std::uint8_t> all(20, 2);
  auto frames = answer.tell(cells(all), 1);
  REQUIRE(frames.size() == 2);
  CHECK(frames[1].octets == octets({1, 0, 0, 0, 2, 1, 0, 0, 1, 0, 0, 0, 7, 0, 0, 0}) + std::string(20, 2));
  all[3] = 0x46;
  frames = answer.tell(cells(all), 2);
  REQUIRE(frames.size() == 1);
  CHECK(frames[0].octets ==
        octets({2, 0, 0, 0, 2, 1, 0, 0, 2, 0, 0, 0, 7, 0, 0, 0}) + octets({0x46, 3, 0, 0}));
  answer.on_got(2);
  all.push_back(2);  // another size: all of them again
  frames = answer.tell(cells(all), 3);
  REQUIRE(frames.size() == 1);
  CHECK(frames[0].octets.size() == 16 + 21);
}

TEST_CASE("who has missed a picture gets a whole one", "[live]") {
  live_updates answer{1};
  CHECK(answer.tell(rows({{"a", "1"}}), 1).size() == 1);
  CHECK(answer.tell(rows({{"a", "2"}}), 1).size() == 1);
  answer.begin_anew();
  CHECK(text_of(answer.tell(rows({{"a", "2"}}), 2)) == R"({"id":1,"seq":3,"at":2,"all":{"a":2}})");
}

TEST_CASE("a picture with the number of the last one is not compared", "[live]") {
  live_updates answer{1};
  auto now = rows({{"a", "1"}});
  now.version = 4;
  CHECK(answer.tell(now, 1).size() == 1);
  CHECK(answer.tell(now, 2).empty());
  now.rows[0].text = "2";
  now.version = 5;
  CHECK(answer.tell(now, 3).size() == 1);
}

}  // namespace live_updates_test

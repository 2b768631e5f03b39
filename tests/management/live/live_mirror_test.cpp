#include "management/live/live_mirror.hpp"

#include <catch2/catch_test_macros.hpp>

#include <memory>
#include <string>
#include <variant>

namespace live_mirror_test {

using namespace posthorn;
using namespace posthorn::http;

namespace {

// Connects the updates of one node to the mirror of another.
struct relayed_view {
  live_updates updates{7};
  live_mirror mirror;
  std::uint64_t version = 0;
  std::size_t last_size = 0;  // of the last response

  explicit relayed_view(bool is_object = false) : mirror{is_object} {}

  live_snapshot after(const live_snapshot& now) {
    std::string body;
    for (const auto& frame : updates.tell(now, 1)) pack_frame(body, frame);
    last_size = body.size();
    REQUIRE(live_mirror::apply(body, {{7, &mirror}}).has_value());
    if (const auto seq = mirror.take_seq()) updates.on_got(*seq);
    return *std::get<std::shared_ptr<const live_snapshot>>(mirror.outcome(version));
  }
};

std::string described(const live_snapshot& of) {
  auto out = of.around;
  for (const auto& row : of.rows) out += ' ' + row.key + '=' + row.text;
  for (const auto& group : of.groups)
    out += ' ' + std::to_string(group.group) + ':' + std::string{group.octets.begin(), group.octets.end()};
  return out;
}

live_snapshot two_groups() {
  live_snapshot out;
  out.is_ordered = true;
  out.rows = {{"2", R"({"path":"/"})"}, {"1", R"({"path":"/a"})"}};
  out.around = R"("in_cell":1)";
  out.groups = {{1, std::vector<std::uint8_t>(10'000, 'a')}, {2, {'b'}}};
  return out;
}

}  // namespace

TEST_CASE("a mirror follows rows, their order and cells, from changes alone", "[live]") {
  relayed_view view;
  auto now = two_groups();
  CHECK(described(view.after(now)) == described(now));
  now.groups[0].octets[9000] = 'z';
  CHECK(described(view.after(now)) == described(now));
  CHECK(view.last_size < 100);
  const auto version = view.version;
  CHECK(view.after(now).version == version);
  CHECK(view.last_size == 0);
  now.rows = {{"2", R"({"path":"/","children":0})"}};
  now.groups.erase(now.groups.begin());
  CHECK(described(view.after(now)) == described(now));
}

TEST_CASE("a mirror of one object replaces it", "[live]") {
  relayed_view view{true};
  live_snapshot now;
  now.is_object = true;
  for (const auto* text : {R"({"restarts":0})", R"({"restarts":1})"}) {
    now.rows = {{"", text}};
    CHECK(described(view.after(now)) == described(now));
  }
}

TEST_CASE("a mirror reports the other node's error until the next snapshot", "[live]") {
  relayed_view view;
  (void)view.after(two_groups());
  std::string body;
  pack_frame(body, {false, live_error_text({7, 404, "it is gone"})});
  REQUIRE(live_mirror::apply(body, {{7, &view.mirror}}).has_value());
  const auto fault = std::get<live_fault>(view.mirror.outcome(view.version));
  CHECK(fault.status == 404);
  CHECK(fault.reason == "it is gone");
  view.updates.begin_anew();
  CHECK(described(view.after(two_groups())) == described(two_groups()));
}

TEST_CASE("a mirror rejects a truncated response, and changes to cells that it does not have", "[live]") {
  live_updates updates{7};
  auto now = two_groups();
  std::string first, second;
  for (const auto& frame : updates.tell(now, 1)) pack_frame(first, frame);
  now.groups[0].octets[9000] = 'z';
  for (const auto& frame : updates.tell(now, 2)) pack_frame(second, frame);
  live_mirror mirror{false};
  CHECK_FALSE(live_mirror::apply(second, {{7, &mirror}}).has_value());
  CHECK_FALSE(live_mirror::apply(first.substr(0, first.size() - 1), {{7, &mirror}}).has_value());
}

}  // namespace live_mirror_test

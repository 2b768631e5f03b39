#include "management/repair/moved_copy.hpp"

#include <catch2/catch_test_macros.hpp>

#include <array>

namespace moved_copy_test {

using namespace posthorn;

TEST_CASE("a move keeps native metadata, and an edit drops it", "[repair]") {
  const std::array<std::byte, 3> native{};
  const auto original = make_envelope("x", "k", {}, true, {}, {}, {message_origin::mqtt, native, true});
  http::message_changes changes;
  const auto moved = [&] { return make_moved_copy(*original, {"", "q", {}, changes}).value(); };
  CHECK(moved()->native().size() == native.size());
  changes.remove_headers = {"secret"};
  CHECK(moved()->native().empty());
  CHECK(moved()->text());
  changes = {};
  changes.body = "\xff";
  CHECK(moved()->native().empty());
  CHECK_FALSE(moved()->text());
}

}  // namespace moved_copy_test

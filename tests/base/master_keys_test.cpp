#include "base/master_keys.hpp"

#include "base/base64.hpp"
#include "tests/base/test_keys.hpp"

#include <catch2/catch_test_macros.hpp>

namespace master_keys_test {

using namespace posthorn;

TEST_CASE("a master key is read in every form in which users save it", "[keys]") {
  const std::string digits(64, 'a'), raw(32, '\xAA');
  std::string wide = "\xFF\xFE";
  for (const char one : digits + "\r\n") wide += {one, '\0'};
  for (const auto& file : {raw, wide, std::string(64, 'A'), base64_of(raw) + "\n", digits + "\n" + digits,
                           "\xEF\xBB\xBF# ours\r\n\r\n " + digits + " # new\r\n"}) {
    master_keys keys;
    CHECK(keys.add(file).has_value());
    CHECK(keys.ids() == test_master_keys("a").ids());
  }
}

TEST_CASE("what is not a master key is refused without being quoted", "[keys]") {
  const std::string half(32, 'a');
  for (const auto& file : {std::string{}, "#" + half + half, half, half + half + "a",
                           half + std::string(32, 'g'), half + half + "\n" + half, base64_of(half + "a")}) {
    const auto added = master_keys{}.add(file);
    REQUIRE_FALSE(added.has_value());
    CHECK(added.error().text.find("aaaa") == std::string::npos);
  }
  CHECK_FALSE(test_master_keys("0123456789abcdef").add(generate_master_key()).has_value());
}

TEST_CASE("a key command counts only if it succeeds in time", "[keys]") {
  const auto prints = "echo " + std::string(64, 'a');
  CHECK(read_master_keys({.command = prints}).value().ids() == test_master_keys("a").ids());
  CHECK(read_master_keys({.command = prints + "; exit 3"}).error().text.ends_with("exited with status 3"));
  CHECK(read_master_keys({.command = "yes"}).error().text.find("more than 16 KiB") != std::string::npos);
  for (const char* hangs : {"sleep 600", "exec >&-; sleep 600"})
    CHECK(read_master_keys({.command = hangs, .timeout = std::chrono::milliseconds{50}})
              .error()
              .text.ends_with("in time"));
}

}  // namespace master_keys_test

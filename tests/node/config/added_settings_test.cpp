#include "node/config/added_settings.hpp"

#include <catch2/catch_test_macros.hpp>

namespace posthorn::added_settings_test {

TEST_CASE("an invalid declaration of a program's setting is rejected", "[settings]") {
  const program_setting token{.table = "app", .key = "token", .help = "", .value = {}, .is_secret = true};
  CHECK(declare_settings({token}).value().back().flag() == "--app-token-file");
  CHECK(declare_settings({token, {"app", "token_file", "", {}}}).has_error());
  CHECK(declare_settings({{"app", "card-limit", "", {}}}).has_error());
  CHECK(declare_settings({{"app", "limit", "", std::int64_t{0}, 1, 9}}).has_error());
  CHECK(declare_settings({{"app", "rate", "", 0.5, 0, 1}}).has_error());
}

TEST_CASE("a program's defaults are checked, and each source overrides them", "[settings]") {
  setting_sources sources;
  sources.program.defaults = {{"amqp.channel_max", "7"}};
  CHECK(load_settings(sources).value().values.amqp_channel_max == 7);
  CHECK(load_settings(sources, "[amqp]\nchannel_max = 8", "file").value().values.amqp_channel_max == 8);
  sources.program.defaults = {{"amqp.chanel_max", "7"}};
  CHECK(load_settings(sources).error().text.ends_with("did you mean amqp.channel_max?"));
}

TEST_CASE("posthornd rejects the table of a program, and the command line skips it", "[settings]") {
  setting_sources sources;
  CHECK(load_settings(sources, "[app]\nlimit = 1", "file").has_error());
  sources.skips_added_tables = true;
  CHECK(load_settings(sources, "[app]\nlimit = 1", "file").has_value());
}

}  // namespace posthorn::added_settings_test

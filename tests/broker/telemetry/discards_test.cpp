#include "broker/telemetry/discards.hpp"

#include "tests/broker/virtual_broker.hpp"

#include <catch2/catch_test_macros.hpp>

namespace discards_test {

using namespace posthorn;

TEST_CASE("discards are logged once a minute, take bounded memory, and are listed for an hour") {
  std::vector<std::string> lines;
  probed::virtual_broker b;
  auto& node = b.node.broker().context();
  node.log = [&](log_severity, const std::string& line) { lines.push_back(line); };
  const auto pass = [&](std::chrono::seconds time) {
    b.node.advance(time);
    node.discards.sweep();
  };
  for (int i = 0; i < 5; ++i) node.discards.note(discard_cause::mqtt_slow_client, "/", "a\nb", "");
  pass(std::chrono::seconds{59});
  CHECK(lines.size() == 1);
  pass(std::chrono::seconds{2});
  REQUIRE(lines.size() == 2);
  CHECK(lines.back().starts_with("MQTT client 'a?b': 4 messages were dropped"));

  lines.clear();
  for (int i = 0; i < 1000; ++i)
    node.discards.note(discard_cause::mqtt_packet_size, "/", std::to_string(i), "");
  CHECK(lines.size() == discard_log::subjects_max + 1);
  const auto listed = b.node.broker().problems();
  REQUIRE(listed.size() == 11);
  CHECK(listed[1].path == "other MQTT clients");

  pass(std::chrono::hours{1});
  CHECK(b.node.broker().problems().empty());
  CHECK(node.discards.total(discard_cause::mqtt_packet_size) == 1000);
}

}  // namespace discards_test

#include "access/links/link_parameters.hpp"

#include "base/json_text.hpp"

#include <catch2/catch_test_macros.hpp>

namespace link_parameters_test {

using namespace posthorn;
using namespace std::chrono_literals;

namespace {

// Parses a minimal value with these keys added. Of two equal keys, the last counts.
result<link_parameter> with(std::string_view component, const std::string& keys) {
  const std::string minimal = component == shovel_component
                                  ? R"({"src-uri":"amqp://","dest-uri":"amqp://","src-queue":"q")"
                                  : R"({"uri":"amqp://")";
  return parse_link_parameter("own", component, "n",
                              json_value(minimal + (keys.empty() ? "" : ",") + keys + "}").value());
}
shovel_definition shovel(const std::string& keys) {
  return std::get<shovel_definition>(with(shovel_component, keys).value());
}
upstream_definition upstream(const std::string& keys) {
  return std::get<upstream_definition>(with(upstream_component, keys).value());
}

void check_rejected(std::string_view component, const std::string& key, const std::string& value) {
  INFO(key << ": " << value);
  const auto parsed = with(component, '"' + key + "\":" + value);
  REQUIRE(parsed.has_error());
  CHECK(parsed.error().text.find(key) != std::string::npos);
  CHECK(parsed.error().text.find("hidden") == std::string::npos);
}

}  // namespace

TEST_CASE("a shovel has RabbitMQ's keys and defaults", "[links]") {
  CHECK(shovel("") == shovel_definition{{"n"}, {.uris = {link_uri{}}, .queue = "q"}, {.uris = {link_uri{}}}});
  const auto full = shovel(R"("src-uri":["amqp:///a","amqp://localhost/b"],"src-protocol":"local",
    "src-queue-args":{"x-max-length":1},"src-consumer-args":{"x-priority":2},"src-consumer-name":"c",
    "src-prefetch-count":3,"src-delete-after":4,"src-delete-after-duration":6,"reconnect-delay":0.5,
    "ack-mode":"on-publish","dest-exchange":"","dest-exchange-key":"k","dest-predeclared":true,
    "dest-queue-args":[],"dest-publish-properties":{"delivery_mode":2,"app_id":"a"},
    "dest-add-forward-headers":true,"dest-add-timestamp-header":true)");
  CHECK(full.options == link_options{"n", "", 0, 0, link_ack_mode::on_publish, 3, 1s, "c"});
  CHECK(full.source.uris == std::vector{link_uri{.vhost = "a"}, link_uri{.vhost = "b"}});
  CHECK(full.source.queue_arguments.contains("x-max-length"));
  CHECK(full.destination ==
        shovel_end{.uris = {link_uri{}}, .exchange = "", .exchange_key = "k", .is_predeclared = true});
  CHECK(full.consumer_arguments.contains("x-priority"));
  CHECK((full.delete_after_count == 4U && full.delete_after_duration == 6s));
  CHECK((full.publish_properties.delivery_mode == 2 && full.publish_properties.app_id == "a"));
  CHECK((full.adds_forward_headers && full.adds_timestamp_header));
  CHECK(shovel(R"("src-prefetch-count":0)").options.prefetch == 65535);
  CHECK(shovel(R"("src-prefetch-count":65536)").options.prefetch == 65535);
}

TEST_CASE("a shovel's legacy keys apply unless the current ones are set", "[links]") {
  const std::string legacy = R"("prefetch-count":7,"delete-after":"queue-length","add-forward-headers":true)";
  CHECK(shovel(legacy).options.prefetch == 7);
  CHECK(shovel(legacy).deletes_after_queue_length);
  CHECK(shovel(legacy).adds_forward_headers);
  CHECK(shovel(R"("src-prefetch-count":1000,"src-delete-after":"never","dest-add-forward-headers":false,)" +
               legacy) == shovel(""));
}

TEST_CASE("an upstream has RabbitMQ's keys and defaults", "[links]") {
  CHECK(upstream("") ==
        upstream_definition{{.name = "n", .consumer_tag = "federation-link-n"}, {link_uri{.vhost = "own"}}});
  CHECK(upstream(
            R"("bind-nowait":true,"channel-use-mode":"single","ha-policy":"all","queue":"","expires":0)") ==
        upstream(""));
  const auto full = upstream(R"("exchange":"x","queue":"q","max-hops":2,"expires":3,"message-ttl":4,
    "queue-type":"quorum","trust-user-id":true,"resource-cleanup-mode":"never","ack-mode":"no-ack",
    "prefetch-count":5,"reconnect-delay":0,"consumer-tag":"c")");
  CHECK(full.options == link_options{"n", "", 0, 0, link_ack_mode::no_ack, 5, 0s, "c"});
  CHECK(full == upstream_definition{full.options, full.uris, "x", "q", 2, 3, 4, "quorum", true, true});
}

TEST_CASE("keep-routing needs a local destination queue", "[links]") {
  CHECK(upstream(R"("keep-routing":true)").options.keeps_routing);
  CHECK(shovel(R"("keep-routing":true,"dest-queue":"q")").options.keeps_routing);
  check_rejected(shovel_component, "keep-routing", "true");
  for (const std::string uri : {"amqp://localhost", "amqp://u:hidden@"})
    check_rejected(shovel_component, "keep-routing", R"(true,"dest-queue":"q","dest-uri":")" + uri + '"');
}

TEST_CASE("an error names the key of a link's parameter but not its value [link 9]", "[links]") {
  for (const auto* value : {"null", "[]", "[1]", R"("amqp://u:hidden@localhost:x")"}) {
    check_rejected(shovel_component, "dest-uri", value);
    check_rejected(upstream_component, "uri", value);
  }
  for (const auto* key : {"src-url", "src-exchange", "src-address", "ack-mode", "src-delete-after",
                          "dest-queue-args", "src-predeclared", "reconnect-delay", "dest-publish-properties"})
    check_rejected(shovel_component, key, R"("hidden")");
  for (const auto* value : {R"({"priority":256})", R"({"expiration":"soon"})", R"({"colour":1})"})
    check_rejected(shovel_component, "dest-publish-properties", value);
  check_rejected(shovel_component, "src-queue", "null");
  check_rejected(shovel_component, "dest-queue", '"' + std::string(256, 'q') + '"');
  check_rejected(shovel_component, "dest-protocol", R"("mqtt")");
  check_rejected(shovel_component, "delete-after", R"(1,"ack-mode":"no-ack")");
  check_rejected(shovel_component, "src-queue-args",
                 R"({"a":)" + std::string(70, '[') + std::string(70, ']') + '}');
  check_rejected(upstream_component, "max-hops", "0");
  check_rejected(upstream_component, "max-hops", "32768");
  for (const auto* set : {"{}", "[1]", "[[]]", R"([{"upstream":"a","uri":"amqp://"}])"})
    CHECK(parse_link_parameter("/", upstream_set_component, "n", json_value(set).value()).has_error());
}

}  // namespace link_parameters_test

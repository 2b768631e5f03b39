#include "broker/otlp/otlp_collector.hpp"

#include <catch2/catch_test_macros.hpp>

namespace otlp_collector_test {

using namespace posthorn;
using namespace std::chrono_literals;

namespace {

const std::string local = "http://127.0.0.1:4318";

std::string target_of(const std::string& endpoint) {
  const auto collector = otlp_collector::of({.endpoint = endpoint}).value();
  return collector.address() + collector.path();
}

void check_refused(const otlp_settings& settings, const std::string& expected) {
  const auto checked = check_otlp_settings(settings);
  REQUIRE(checked.has_error());
  CAPTURE(checked.error().text);
  CHECK(checked.error().text.find(expected) != std::string::npos);
  CHECK(checked.error().text.find("s3cret") == std::string::npos);
}

}  // namespace

TEST_CASE("an endpoint without a path gets the standard path for traces", "[otlp]") {
  CHECK(target_of(local) == "127.0.0.1:4318/v1/traces");
  CHECK(target_of("http://localhost/") == "localhost:80/v1/traces");
  CHECK(target_of("https://[::1]/otlp/v1/traces?a=b") == "[::1]:443/otlp/v1/traces?a=b");
}

TEST_CASE("invalid OTLP settings are named, and their secrets are not", "[otlp]") {
  CHECK(check_otlp_settings({}).has_value());
  for (const auto* endpoint : {"localhost:4318", "grpc://localhost", "http://", "http://localhost:0",
                               "http://localhost:70000", "http://localhost:x", "http://localhost/a b",
                               "http://localhost/\r\nX: s3cret", "http://localhost?key=s3cret"})
    check_refused({.endpoint = endpoint}, "otlp.endpoint is not an http or https URL");
  check_refused({.endpoint = "http://me:s3cret@localhost"}, "contains a user");
  check_refused({.endpoint = local, .headers = {{"A", "b"}, {"Bearer s3cret", ""}}},
                "header 2 has an invalid name");
  check_refused({.endpoint = local, .headers = {{"A", "s3cret\r\nB: c"}}}, "header 1 has an invalid value");
  check_refused({.endpoint = local, .headers = {{"content-length", "0"}}}, "is Content-Length");
  check_refused({.headers = {{"A", "s3cret"}}}, "need otlp.endpoint");
  check_refused({.endpoint = local, .ca_file = "ca.pem"}, "does not use https");
  check_refused({.endpoint = "https://localhost", .ca_file = "/nonexistent"}, "cannot read a CA certificate");
  check_refused({.endpoint = local, .service_name = ""}, "otlp.service_name");
  check_refused({.endpoint = local, .interval = 0ms}, "otlp.interval");
  check_refused({.endpoint = local, .timeout = 2h}, "otlp.timeout");
  check_refused({.endpoint = local, .queue_max = 0}, "otlp.queue_max");
}

}  // namespace otlp_collector_test

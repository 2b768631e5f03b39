#include "broker/otlp/otlp_json.hpp"

#include "base/json_text.hpp"

#include <catch2/catch_test_macros.hpp>

namespace otlp_json_test {

using namespace posthorn;
using namespace std::chrono_literals;
using verdict = export_outcome::verdict;

TEST_CASE("an export request has the fields of OTLP's JSON encoding", "[otlp]") {
  const std::vector<span_attribute> resource{{"service.name", std::string{"shop"}}};
  const std::vector<otlp_span> spans{{.trace_id = "4bf92f3577b34da6a3ce929d0e0e4736",
                                      .span_id = "00f067aa0ba902b7",
                                      .parent_id = "b7ad6b7169203331",
                                      .trace_state = "a=b",
                                      .name = "order Place",
                                      .kind = otlp_span::role::consumer,
                                      .began = 1'700'000'000'000'000'001,
                                      .ended = 1'700'000'000'000'000'003,
                                      .failure = "no \"stock\"",
                                      .attributes = {{"size", std::int64_t{7}}}}};
  const auto expected = json_value(R"({"resourceSpans": [{
    "resource": {"attributes": [{"key": "service.name", "value": {"stringValue": "shop"}}]},
    "scopeSpans": [{"scope": {"name": "posthorn"}, "spans": [{
      "traceId": "4bf92f3577b34da6a3ce929d0e0e4736", "spanId": "00f067aa0ba902b7",
      "parentSpanId": "b7ad6b7169203331", "traceState": "a=b", "flags": 1, "name": "order Place", "kind": 5,
      "startTimeUnixNano": "1700000000000000001", "endTimeUnixNano": "1700000000000000003",
      "attributes": [{"key": "size", "value": {"intValue": "7"}}],
      "status": {"code": 2, "message": "no \"stock\""}}]}]}]})");
  CHECK(otlp_request(resource, spans) == json_text(expected.value()));
}

TEST_CASE("a span with bytes that are not UTF-8, or that ends before it began, is still valid", "[otlp]") {
  const std::vector<otlp_span> spans{
      {"1", "2", "3", "", "deliver \xFF\n", otlp_span::role::internal, 20, 10}};
  const auto request = json_value(otlp_request({}, spans));
  REQUIRE(request.has_value());
  const auto& span = request->at("resourceSpans").at(0).at("scopeSpans").at(0).at("spans").at(0).as_object();
  CHECK((span.at("name").as_string() == "deliver \\xFF\n"));
  CHECK((span.at("endTimeUnixNano").as_string() == "20"));
  CHECK_FALSE(span.contains("status"));
}

TEST_CASE("only the statuses that OTLP lists are retried", "[otlp]") {
  for (const unsigned status : {429U, 502U, 503U, 504U})
    CHECK(otlp_outcome(status, "", "").what == verdict::retry);
  for (const unsigned status : {301U, 400U, 401U, 404U, 413U, 500U})
    CHECK(otlp_outcome(status, "1", "").what == verdict::rejected);
  CHECK(otlp_outcome(429, "7", "").retry_after == 7s);
  CHECK(otlp_outcome(503, "99999999999", "").retry_after == 300s);
  CHECK(otlp_outcome(503, "-1", "").retry_after == 0s);
}

TEST_CASE("a partial success counts the rejected spans, and any other body is a full success", "[otlp]") {
  const auto partial =
      otlp_outcome(200, "", R"({"partialSuccess":{"rejectedSpans":"2","errorMessage":"too\nold"}})");
  CHECK(partial.what == verdict::accepted);
  CHECK(partial.rejected_count == 2);
  CHECK(partial.reason == "it rejected 2 of a batch's spans: too?old");
  CHECK(otlp_outcome(200, "", R"({"partialSuccess":{"rejectedSpans":3}})").rejected_count == 3);
  const std::string deep(100'000, '[');
  for (const auto* body :
       {"", "{}", "[1]", "<html>", "\xFF", R"({"partialSuccess":{}})", R"({"partialSuccess":4})",
        R"({"partialSuccess":{"rejectedSpans":-1}})", deep.c_str()}) {
    const auto outcome = otlp_outcome(200, "", body);
    CHECK(outcome.what == verdict::accepted);
    CHECK(outcome.rejected_count == 0);
    CHECK(outcome.reason.empty());
  }
}

TEST_CASE("the collector's message is logged for bad spans, but not for bad credentials", "[otlp]") {
  CHECK(otlp_outcome(400, "", R"({"message":"bad id"})").reason == "it responds with status 400: bad id");
  CHECK(otlp_outcome(401, "", R"({"message":"bad token s3cret"})").reason == "it responds with status 401");
}

}  // namespace otlp_json_test

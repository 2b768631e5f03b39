// The last steps of an answer: compression, other sites, numbers over time.
#include "management/api/core/samples.hpp"
#include "net/http/compression.hpp"
#include "net/http/cross_origin.hpp"
#include "tests/mailbox/printed_result.hpp"

#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>
#include <catch2/catch_approx.hpp>
#include <catch2/catch_test_macros.hpp>

#include <algorithm>
#include <string>

namespace http_answers_test {

using namespace posthorn::http;
using Catch::Approx;
namespace json = boost::json;

TEST_CASE("a client gets a compressed answer only if it takes one", "[http]") {
  for (const char* header : {"gzip", "deflate, GZIP", "gzip;q=1.0, identity; q=0.5", "*", "br, *;q=0.1"}) {
    INFO(header);
    CHECK(accepts_gzip(header));
  }
  for (const char* header :
       {"", "deflate", "gzip;q=0", "gzip; q=0.000, deflate", "*;q=0", "identity", "zip"}) {
    INFO(header);
    CHECK_FALSE(accepts_gzip(header));
  }
  response small{200, "application/json", "[]", {}},
      large{200, "application/json", std::string(100'000, 'x'), {}};
  compress(small, "gzip");
  CHECK(small.body == "[]");
  compress(large, "gzip");
  CHECK(large.body.size() < 1000);
  CHECK(large.body.starts_with("\x1f\x8b\x08"));
  const auto compressed = large.body;
  compress(large, "gzip");  // only once
  CHECK(large.body == compressed);
}

std::string header_of(const response& answer, std::string_view name) {
  const auto found = std::find_if(answer.headers.begin(), answer.headers.end(),
                                  [&](const auto& h) { return h.first == name; });
  return found == answer.headers.end() ? "" : found->second;
}

TEST_CASE("pages of other sites read and change what the settings let them", "[http]") {
  request asked{.method = "DELETE", .path = "/api/queues/a/b"};
  asked.host = "mq:15672";
  const allowed_origins nobody, one{{"https://ops.example.org"}}, all{{"*"}};
  CHECK_FALSE(is_from_elsewhere(asked, nobody));  // a tool
  asked.origin = "http://mq:15672";
  CHECK_FALSE(is_from_elsewhere(asked, nobody));  // its own page
  asked.origin = "https://ops.example.org";
  CHECK(is_from_elsewhere(asked, nobody));
  CHECK_FALSE(is_from_elsewhere(asked, one));
  CHECK(is_from_elsewhere(asked, all));  // it may read, and give no orders

  response told;
  add_cors_headers(told, asked, nobody);
  CHECK(told.headers.empty());
  add_cors_headers(told, asked, one);
  CHECK(header_of(told, "Access-Control-Allow-Origin") == "https://ops.example.org");
  CHECK(header_of(told, "Access-Control-Allow-Credentials") == "true");
  response open;
  add_cors_headers(open, asked, all);
  CHECK(header_of(open, "Access-Control-Allow-Origin") == "*");
  CHECK(header_of(open, "Access-Control-Allow-Credentials").empty());
  asked.method = "OPTIONS";
  response preflight;
  add_cors_headers(preflight, asked, one);
  CHECK(header_of(preflight, "Access-Control-Allow-Methods").find("DELETE") != std::string::npos);
}

json::value asked_at(sample_book& book, std::int64_t seconds, std::int64_t published,
                     std::string_view query = "msg_rates_age=60&msg_rates_incr=20") {
  json::value shown{{"name", "q"},
                    {"vhost", "/"},
                    {"messages", 7},
                    {"messages_details", {{"rate", 0.0}}},
                    {"message_stats", {{"publish", published}, {"publish_details", {{"rate", 2.5}}}}}};
  const auto wanted = ranges_of(query);
  REQUIRE(wanted);
  REQUIRE(*wanted);
  book.add_samples(shown, "queues", **wanted, seconds * 1000);
  return shown;
}

TEST_CASE("samples lie on the line between the moments at which somebody asked", "[http]") {
  sample_book book;
  const auto first = asked_at(book, 1000, 100).at("message_stats").at("publish_details");
  CHECK(first.at("samples").as_array().size() == 1);
  CHECK(first.at("avg_rate").as_double() == Approx(2.5));  // as far as it is known

  const auto shown = asked_at(book, 1060, 700);
  const auto& details = shown.at("message_stats").at("publish_details");
  const auto& samples = details.at("samples").as_array();
  REQUIRE(samples.size() == 4);
  CHECK(samples[0].at("sample").as_int64() == 700);
  CHECK(samples[1].at("sample").as_int64() == 500);
  CHECK(samples[3].at("sample").as_int64() == 100);
  CHECK(samples[3].at("timestamp").as_int64() == 1'000'000);
  CHECK(details.at("avg_rate").as_double() == Approx(10));
  CHECK(details.at("avg").as_double() == Approx(400));
  // Nobody asked for those of lengths.
  CHECK_FALSE(shown.at("messages_details").as_object().contains("samples"));

  book.clear();
  CHECK(asked_at(book, 1061, 701).at("message_stats").at("publish_details").at("samples").as_array().size() ==
        1);
}

TEST_CASE("samples that cannot be are refused", "[http]") {
  CHECK_FALSE(*ranges_of("page=1"));
  CHECK_FALSE(*ranges_of("lengths_age=60"));  // without a step
  CHECK_FALSE(ranges_of("lengths_age=x&lengths_incr=1"));
  CHECK_FALSE(ranges_of("lengths_age=501&lengths_incr=1"));
  CHECK(ranges_of("lengths_age=499&lengths_incr=1"));
}

TEST_CASE("a book keeps the objects that were asked for last", "[http]") {
  sample_book book;
  const auto wanted = **ranges_of("lengths_age=10&lengths_incr=10");
  json::array all;
  for (std::size_t i = 0; i <= sample_book::objects_max; ++i)
    all.push_back({{"name", std::to_string(i)}, {"messages", 1}, {"messages_details", {{"rate", 0.0}}}});
  json::value list = all;
  book.add_samples(list, "queues", wanted, 10'000);
  const auto count_at = [&](std::size_t i, std::int64_t now) {
    json::value one = all[i];
    book.add_samples(one, "queues", wanted, now);
    return one.at("messages_details").at("samples").as_array().size();
  };
  CHECK(count_at(sample_book::objects_max, 20'000) == 2);
  CHECK(count_at(0, 20'000) == 1);  // forgotten
}

}  // namespace http_answers_test

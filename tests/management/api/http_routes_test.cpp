#include "management/api/routes.hpp"

#include "management/api/core/call.hpp"
#include "net/http/authorization.hpp"
#include "net/http/query.hpp"
#include "tests/management/management_under_test.hpp"

#include <catch2/catch_test_macros.hpp>

#include <map>
#include <set>

namespace http_routes_test {

using namespace posthorn;
using namespace posthorn::http;

namespace {

response first(const call&) { return {200, {}, "first", {}}; }
response second(const call& asked) { return {200, {}, asked["name"], {}}; }

constexpr route some_routes[] = {
    {"GET", "/api/things", who_may::any_tag, first},
    {"GET", "/api/things/{name}", who_may::administrators, second},
    {"DELETE", "/api/things/{name}", who_may::administrators, second},
    {"POST", "/api/things/{name+}/do", who_may::operators, second},
    {"*", "/api/rest/**", who_may::known_operators, first},
};

route_match find(std::string_view method, std::string_view path) {
  return find_route(some_routes, method, path_segments(path).value());
}

response ask_as(const std::string& user, std::string method, std::string path) {
  request asked;
  asked.method = std::move(method);
  asked.path = std::move(path);
  if (!user.empty()) asked.authorization = basic_authorization({user, "x"});
  const open_broker broker;
  return management_under_test{broker}(asked);
}

}  // namespace

TEST_CASE("a path finds its line, with the names that stand in it", "[http][routes]") {
  CHECK(find("GET", "/api/things").line == &some_routes[0]);
  CHECK(find("HEAD", "/api/things/").line == &some_routes[0]);
  const auto found = find("DELETE", "/api/things/a%2Fb");
  CHECK(found.line == &some_routes[2]);
  CHECK(found.values == path_values{{"name", "a/b"}});
  CHECK(find("POST", "/api/things/a/do").line == &some_routes[3]);
  CHECK(find("PATCH", "/api/rest/a/b/c").line == &some_routes[4]);
}

TEST_CASE("a path without the asked method tells those that it has", "[http][routes]") {
  const auto found = find("PUT", "/api/things/a");
  CHECK(found.line == nullptr);
  CHECK(found.allowed == "GET, HEAD, DELETE");
  CHECK(found.who == who_may::administrators);
}

TEST_CASE("a path that is not there is for those who may ask for its neighbours", "[http][routes]") {
  for (const auto* path : {"/api/things/a/b", "/api/things//do", "/api/things/a/do/x", "/api/rest", "/api",
                           "/api/other", "/things", "/"}) {
    CAPTURE(path);
    const auto found = find("POST", path);
    CHECK(found.line == nullptr);
    CHECK(found.allowed.empty());
  }
  CHECK(find("GET", "/api/things/a/b").who == who_may::any_tag);
  CHECK(find("GET", "/api/other").who == who_may::operators);
  CHECK(find("GET", "/other").who == who_may::anybody);
}

TEST_CASE("all lines with one pattern are for the same users, and none stands twice", "[http][routes]") {
  std::map<std::string_view, who_may> users;
  std::set<std::pair<std::string_view, std::string_view>> seen;
  for (const auto& line : all_routes()) {
    CAPTURE(line.method, line.pattern);
    CHECK(users.emplace(line.pattern, line.who).first->second == line.who);
    CHECK(seen.emplace(line.pattern, line.method).second);
  }
}

TEST_CASE("a user may do what its tags allow", "[http][routes]") {
  struct expected {
    const char *method, *path;
    unsigned nobody, manager, policymaker, monitor, guest;
  };
  for (const auto& e : std::vector<expected>{
           {"GET", "/api/whoami", 401, 200, 200, 200, 200},
           {"GET", "/api/overview", 401, 200, 200, 200, 200},
           {"GET", "/api/nodes", 401, 401, 401, 200, 200},
           {"GET", "/api/connections", 401, 200, 200, 200, 200},
           {"DELETE", "/api/connections/x", 401, 404, 404, 404, 404},
           {"DELETE", "/api/connections/vhost/%2F", 401, 401, 401, 401, 204},
           {"GET", "/api/connections/username/manager", 401, 200, 401, 401, 200},
           {"GET", "/api/parameters", 401, 401, 200, 401, 200},
           {"PUT", "/api/global-parameters/x", 401, 401, 400, 401, 400},
           {"POST", "/api/queues/%2F/x/get", 401, 404, 404, 400, 400},
           {"GET", "/api/nothing", 401, 401, 401, 404, 404},
           {"POST", "/api/alarms/disk/raise", 401, 401, 401, 401, 400},
           {"GET", "/api/alarms/disk/raise", 401, 401, 401, 405, 405},
           {"GET", "/api/users", 401, 401, 401, 401, 200},
           {"GET", "/api/users/manager/permissions", 401, 200, 401, 401, 200},
           {"GET", "/api/vhosts", 401, 200, 200, 200, 200},
           {"PATCH", "/api/vhosts/%2F", 401, 401, 401, 401, 405},
           {"GET", "/api/policies", 401, 200, 200, 200, 200},
           {"DELETE", "/api/policies/%2F/x", 401, 401, 401, 401, 404},
           {"PUT", "/api/definitions/nowhere", 401, 401, 401, 401, 404},
           {"GET", "/api/delayed/%2F/x", 401, 401, 401, 401, 200},
       }) {
    CAPTURE(e.method, e.path);
    CHECK(ask_as("nobody", e.method, e.path).status == e.nobody);
    CHECK(ask_as("manager", e.method, e.path).status == e.manager);
    CHECK(ask_as("policymaker", e.method, e.path).status == e.policymaker);
    CHECK(ask_as("monitor", e.method, e.path).status == e.monitor);
    CHECK(ask_as("guest", e.method, e.path).status == e.guest);
  }
}

TEST_CASE("a path tells its methods when it is asked for its options", "[http][routes]") {
  const auto answer = ask_as("guest", "OPTIONS", "/api/users/guest");
  CHECK(answer.status == 204);
  REQUIRE_FALSE(answer.headers.empty());
  CHECK(answer.headers[0].second == "GET, HEAD, PUT, DELETE, OPTIONS");
  CHECK(ask_as("guest", "OPTIONS", "/api/nothing").status == 404);
}

}  // namespace http_routes_test

#include "tests/management/management_under_test.hpp"

#include <boost/json/parse.hpp>
#include <catch2/catch_test_macros.hpp>

#include <set>

namespace http_alarms_test {

using namespace posthorn;

namespace {

class fake_alarms : public http::alarm_view {
public:
  std::set<std::string> raised{};
  bool disk_is_low = false;

  std::vector<http::alarm_summary> list_alarms() const override {
    return {{"memory", false, raised.contains("memory"), 100, 1000},
            {"disk", disk_is_low, raised.contains("disk"), 200, 50}};
  }
  result<void> set_alarm(std::string_view resource, bool is_raised) override {
    if (resource != "memory" && resource != "disk") return error{errc::unreachable, "no such alarm"};
    if (is_raised) {
      raised.emplace(resource);
    } else {
      raised.erase(std::string{resource});
    }
    if (!is_raised && resource == "disk" && disk_is_low) return overloaded("it stays");
    return {};
  }
};

class named_broker : public http::open_broker {
public:
  http::node_summary overview(const std::function<bool(std::string_view)>&) const override {
    http::node_summary out;
    out.name = "a@b";
    return out;
  }
};

struct node_with_alarms {
  named_broker broker;
  fake_alarms alarms;
  http::management_under_test handle{broker, nullptr, &alarms};

  http::response ask(std::string method, std::string path) const {
    http::request asked;
    asked.method = std::move(method);
    asked.path = std::move(path);
    asked.authorization = "Basic Z3Vlc3Q6Z3Vlc3Q=";
    return handle(asked);
  }
};

}  // namespace

TEST_CASE("alarms are listed with what is measured", "[http][alarms]") {
  node_with_alarms node;
  node.alarms.raised = {"memory"};
  const auto answer = node.ask("GET", "/api/alarms");
  CHECK(answer.status == 200);
  const auto body = boost::json::parse(answer.body);
  CHECK(body == boost::json::parse(R"([
    {"resource":"memory","raised":true,"measured":false,"by_hand":true,"used":100,"limit":1000},
    {"resource":"disk","raised":false,"measured":false,"by_hand":false,"free":200,"limit":50}])"));
}

TEST_CASE("an alarm is raised and cleared by an order", "[http][alarms]") {
  node_with_alarms node;
  CHECK(node.ask("GET", "/api/alarms/disk/raise").status == 405);
  CHECK(node.ask("POST", "/api/alarms/disk/raise").status == 204);
  CHECK(node.alarms.raised.contains("disk"));
  CHECK(node.ask("GET", "/healthz").body == "ok\npublishers are blocked: low on disk\n");
  CHECK(node.ask("POST", "/api/alarms/disk/clear").status == 204);
  CHECK(node.alarms.raised.empty());
  CHECK(node.ask("POST", "/api/alarms/cpu/raise").status == 404);
  node.alarms.disk_is_low = true;
  CHECK(node.ask("POST", "/api/alarms/disk/clear").status == 409);
}

TEST_CASE("other paths are none of the alarms' business", "[http][alarms]") {
  const node_with_alarms node;
  for (const std::string path : {"/api/alarms/disk", "/api/alarms/disk/drop", "/api/alarms//raise",
                                 "/api/alarms/disk/raise/x", "/api/health/checks/weather"}) {
    CAPTURE(path);
    CHECK(node.ask("POST", path).status == 404);
  }
}

TEST_CASE("a check of alarms answers as RabbitMQ does, so that monitors see a full disk", "[http][alarms]") {
  node_with_alarms node;
  const auto check = [&](const std::string& which) { return node.ask("GET", "/api/health/checks/" + which); };
  CHECK(check("alarms").status == 200);
  CHECK(check("alarms").body == R"({"status":"ok"})");
  node.alarms.disk_is_low = true;
  for (const std::string which : {"alarms", "local-alarms"}) {
    const auto answer = check(which);
    CHECK(answer.status == 503);
    const auto body = boost::json::parse(answer.body).as_object();
    CHECK(body.at("status") == "failed");
    CHECK(body.at("alarms") == boost::json::parse(R"([{"node":"a@b","resource":"disk space"}])"));
  }
}

}  // namespace http_alarms_test

#include "access/links/vhost_links.hpp"

#include "base/json_text.hpp"

#include <catch2/catch_test_macros.hpp>

namespace vhost_links_test {

using namespace posthorn;
using strings = std::vector<std::string>;

namespace {

constexpr auto a_shovel = R"({"src-uri":"amqp://","dest-uri":"amqp://","src-queue":"q"})";
constexpr auto an_upstream = R"({"uri":"amqp://"})";

struct site {
  access_registry::touched touched;
  access_registry access = first_registry("guest", {}, touched);
  std::uint32_t step = 0;

  site() {
    REQUIRE(run(put_user{"anna", {}, strings{"policymaker"}}));
    REQUIRE(run(put_permissions{"anna", "/", {"", "", ""}}));
  }
  bool run(const access_command& command) { return access.on(command, touched).has_value(); }
  link_author author(const std::string& user) {
    ++step;
    return {user, step, step};
  }
  bool set(std::string_view component, const std::string& name, std::string_view value,
           const std::string& user = "guest") {
    return run(put_parameter{"/", std::string{component}, name, json_value(value).value(), author(user)});
  }
  import_report load(std::string_view file, const std::string& user) {
    const auto report = std::make_shared<import_report>();
    REQUIRE(run(import_definitions{std::make_shared<const definitions>(definitions_of(file, "/").value()),
                                   report, false, author(user)}));
    return *report;
  }
  void restart() { REQUIRE(access.replace("v/", access.record("v/")).has_value()); }
  [[nodiscard]] const vhost_entry& vhost() const { return *access.find_vhost("/"); }
  [[nodiscard]] link_options shovel() const { return shovels_of(vhost()).at(0).options; }
  [[nodiscard]] std::string exported() const { return json_text(to_json(access.exported("/"), "")); }
  [[nodiscard]] std::vector<upstream_definition> upstreams() const {
    return upstreams_of(vhost(), apply(vhost().policies, policy_subject::exchange, "x").definition);
  }
  strings federate(const std::string& keys) {
    load(R"({"policies":[{"name":"p","pattern":"","definition":{)" + keys + "}}]}", "guest");
    restart();
    strings out;
    for (const auto& one : upstreams()) out.push_back(one.options.name);
    return out;
  }
};

}  // namespace

TEST_CASE("a link keeps its instance until it is deleted, and its site for ever", "[links]") {
  site s;
  REQUIRE(s.set(shovel_component, "s", a_shovel, "anna"));
  const auto first = s.shovel();
  const auto number = link_site_of(s.vhost());
  CHECK((first.owner == "anna" && first.instance != 0 && number != 0));
  s.restart();
  CHECK(s.shovel() == first);
  REQUIRE(s.set(shovel_component, "s", a_shovel, "anna"));
  CHECK_FALSE(s.set(shovel_component, "s", "{}"));
  CHECK(s.load(R"({"parameters":[{"component":"shovel","name":"s"}]})", "guest").left_out.size() == 1);
  CHECK(s.shovel() == first);

  REQUIRE(s.set(shovel_component, "s", R"({"src-uri":"amqp://","dest-uri":"amqp://","src-queue":"r"})"));
  CHECK(s.shovel() == link_options{"s", "guest", first.instance, s.step});
  REQUIRE(s.run(put_parameter{"/", "shovel", "s", std::nullopt}));
  s.restart();
  CHECK_FALSE(has_links(s.vhost()));
  REQUIRE(s.set(shovel_component, "s", a_shovel));
  CHECK(s.shovel().instance != first.instance);
  CHECK(link_site_of(s.vhost()) == number);
}

TEST_CASE("a link's owner and numbers are neither exported nor imported", "[links]") {
  site from, to;
  REQUIRE(from.set(shovel_component, "s", a_shovel, ""));
  for (const auto* word : {"owner", "instance", "site"})
    CHECK(from.exported().find(word) == std::string::npos);
  to.step = 100;
  to.load(from.access.record("v/").value(), "anna");
  to.restart();
  CHECK(to.shovel().owner == "anna");
  CHECK(to.shovel().instance != from.shovel().instance);
  CHECK(link_site_of(to.vhost()) != link_site_of(from.vhost()));
}

TEST_CASE("links that an older release stored are inactive until they are set again [link 10]", "[links]") {
  constexpr auto record = R"({"vhosts":[{"name":"/","limits":{},"metadata":{"description":"","tags":[]}}],
    "parameters":[{"vhost":"/","component":"federation-upstream","name":"u","value":{"uri":"amqp://"}}],
    "posthorn-later":"{\"policies\":[{\"vhost\":\"/\",\"name\":\"p\",\"pattern\":\"\",)"
                          R"(\"definition\":{\"max-length\":1,\"federation-upstream-set\":\"all\"}}]}"})";
  site s;
  REQUIRE(s.access.replace("v/", record).has_value());
  CHECK_FALSE(has_links(s.vhost()));
  REQUIRE(s.set(upstream_component, "new", an_upstream));
  s.restart();
  CHECK(inactive_links_of(s.vhost()) == strings{"federation-upstream 'u'", "federation by policy 'p'"});
  CHECK(s.upstreams().empty());
  CHECK(s.vhost().policies.ordinary.find("p")->definition.contains("max-length"));
  s.load(s.exported(), "guest");
  s.restart();
  CHECK(inactive_links_of(s.vhost()).empty());
  CHECK(s.upstreams().size() == 2);
}

TEST_CASE("a policy names upstreams by name, set or pattern", "[links]") {
  site s;
  for (const auto* name : {"west", "east", "north"}) REQUIRE(s.set(upstream_component, name, an_upstream));
  CHECK(s.federate(R"("federation-upstream":"west","of-a-plugin":1)") == strings{"west"});
  CHECK(s.federate(R"("federation-upstream-set":"all")") == strings{"east", "north", "west"});
  CHECK(s.federate(R"("federation-upstream-pattern":"st$")") == strings{"east", "west"});
  CHECK(s.federate(R"("federation-upstream":"west","federation-upstream-set":"all")").empty());
  CHECK(s.federate(R"("federation-upstream-set":"some")").empty());
  constexpr auto some = R"([{"upstream":"west","queue":"q"},{"upstream":"gone"},{"upstream":"east"}])";
  REQUIRE(s.set(upstream_set_component, "some", some, "anna"));
  const auto found = s.upstreams();
  REQUIRE(found.size() == 2);
  CHECK((found[0].queue == "q" && found[0].options.owner == "anna"));
  CHECK((!found[1].queue && found[1].options.owner == "guest"));
}

TEST_CASE("the links of a virtual host are limited in number and size", "[links]") {
  const auto padded = [](std::size_t size) {
    return R"({"src-uri":"amqp://","dest-uri":"amqp://","src-queue":"q","src-queue-args":{"a":")" +
           std::string(size, 'a') + "\"}}";
  };
  const auto file = [](std::size_t count, const std::string& value) {
    std::string out = R"({"parameters":[)";
    for (std::size_t n = 0; n < count; ++n)
      out += R"({"component":"shovel","name":")" + std::to_string(n) + R"(","value":)" + value + "},";
    out.back() = ']';
    return out + '}';
  };
  site many, large;
  CHECK(many.load(file(1001, a_shovel), "guest").warnings.size() == 1);
  CHECK(many.set(shovel_component, "0", a_shovel));
  CHECK_FALSE(large.set(shovel_component, "s", padded(vhost_links::value_size_max)));
  CHECK(large.load(file(66, padded(16000)), "guest").warnings.size() == 1);
  large.restart();
  CHECK_FALSE(large.set(shovel_component, "65", padded(16000)));
  REQUIRE(large.run(put_parameter{"/", "shovel", "0", std::nullopt}));
  CHECK(large.set(shovel_component, "65", padded(16000)));
}

}  // namespace vhost_links_test

#include "access/definitions/definitions.hpp"

#include "access/json_term.hpp"
#include "tests/mailbox/printed_result.hpp"

#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>
#include <catch2/catch_test_macros.hpp>

#include <algorithm>
#include <random>
#include <string>
#include <utility>

namespace definitions_test {

using namespace posthorn;

namespace {

namespace json = boost::json;

// RabbitMQ 4.3.6 exported this.
constexpr const char* exported =
    R"({"permissions":[{"configure":".*","read":".*","user":"guest","vhost":"/","write":".*"},)"
    R"({"configure":"^a","read":".*","user":"b3u","vhost":"b3v","write":""}],"bindings":[],"queues":[],)"
    R"("parameters":[{"component":"vhost-limits","name":"limits","value":{"max-connections":5,)"
    R"("max-queues":-1},"vhost":"b3v"},{"component":"operator_policy","name":"op",)"
    R"("value":{"apply-to":"all","definition":{"max-length":3},"pattern":"^q","priority":0},)"
    R"("vhost":"b3v"}],"policies":[{"apply-to":"queues","definition":{"max-length":5},"name":"pol",)"
    R"("pattern":"^q","priority":3,"vhost":"b3v"}],"rabbitmq_version":"4.3.6","rabbit_version":"4.3.6",)"
    R"("exchanges":[{"arguments":{},"auto_delete":false,"durable":true,"name":"amq.rabbitmq.log",)"
    R"("type":"topic","vhost":"/"}],"vhosts":[{"limits":{},)"
    R"("metadata":{"description":"Default virtual host","tags":[],"default_queue_type":"classic"},)"
    R"("name":"/"},{"limits":{"max-connections":5,"max-queues":-1},"metadata":{"description":"","tags":[],)"
    R"("default_queue_type":"classic"},"name":"b3v"}],)"
    R"("users":[{"hashing_algorithm":"rabbit_password_hashing_sha256","limits":{"max-channels":3,)"
    R"("max-connections":2},"name":"b3u","password_hash":"fZAlDJJAZkTLZ3+gbEOOk25SHHCBhrIZXpNHDFoBhFAJtcLz")"
    R"(,"tags":["monitoring","policymaker","foo"]},{"hashing_algorithm":"rabbit_password_hashing_sha256",)"
    R"("limits":{},"name":"guest","password_hash":"fZAlDJJAZkTLZ3+gbEOOk25SHHCBhrIZXpNHDFoBhFAJtcLz",)"
    R"("tags":["administrator"]}],"global_parameters":[{"name":"cluster_tags","value":[]},{"name":"gp",)"
    R"("value":{"a":1}}],"topic_permissions":[{"exchange":"amq.topic","read":".*","user":"b3u",)"
    R"("vhost":"b3v","write":"^{username}"}]})";

definitions read(std::string_view text) {
  auto out = definitions_of(text);
  INFO((out ? "" : out.error().text));
  REQUIRE(out.has_value());
  return std::move(*out);
}

// Why it was refused as a whole, or what was left out or taken otherwise, in this order.
std::string complaint(std::string_view text, std::optional<std::string_view> vhost = std::nullopt) {
  const auto out = definitions_of(text, vhost);
  if (!out) {
    CHECK(out.error().code == errc::refused);
    return out.error().text;
  }
  std::string all;
  for (const auto* texts : {&out->report.left_out, &out->report.warnings}) {
    for (const auto& each : *texts) all += (all.empty() ? "" : "\n") + each;
  }
  return all;
}

// Lists of objects in one order, so that they can be compared.
json::value sorted(json::value value) {
  for (auto& [name, field] : value.as_object()) {
    if (!field.is_array()) continue;
    auto& list = field.get_array();
    std::sort(list.begin(), list.end(),
              [](const json::value& a, const json::value& b) { return erlang_term(a) < erlang_term(b); });
  }
  return value;
}

}  // namespace

TEST_CASE("what RabbitMQ exported is read", "[access]") {
  const auto all = read(exported);
  REQUIRE(all.users.size() == 2);
  const auto& b3u = all.users[0].value;
  CHECK(b3u.name == "b3u");
  CHECK(b3u.tags == std::vector<std::string>{"monitoring", "policymaker", "foo"});
  CHECK(b3u.limits == user_limits{.connections_max = 2, .channels_max = 3});
  CHECK(*password_check{b3u.password, secret{"secret1"}, {1, 8192}}.run());
  CHECK_FALSE(all.users[0].password);

  REQUIRE(all.vhosts.size() == 2);
  CHECK(all.vhosts[1] == virtual_host{.name = "b3v",
                                      .description = "",
                                      .tags = {},
                                      .default_queue_type = "classic",
                                      .limits = {.connections_max = 5, .queues_max = -1}});
  REQUIRE(all.permissions.size() == 2);
  CHECK(all.permissions[1].user == "b3u");
  CHECK(all.permissions[1].vhost == "b3v");
  CHECK(all.permissions[1].given == resource_permissions{"^a", "", ".*"});
  REQUIRE(all.topic_permissions.size() == 1);
  CHECK(all.topic_permissions[0].exchange == "amq.topic");
  CHECK(all.topic_permissions[0].given == topic_permissions{"^{username}", ".*"});
  REQUIRE(all.policies.size() == 2);
  CHECK(all.policies[0].kind == policy_kind::ordinary);
  CHECK(all.policies[0].value.priority == 3);
  CHECK(all.policies[0].value.apply_to == policy_target::queues);
  CHECK(all.policies[1].kind == policy_kind::of_operator);
  CHECK(all.policies[1].value.name == "op");
  CHECK(all.policies[1].vhost == "b3v");
  CHECK(all.parameters.empty());
  CHECK(all.global_parameters.size() == 2);
  CHECK(all.exchanges.size() == 1);
  CHECK(all.report.left_out.empty());
  CHECK(all.report.warnings.empty());
}

TEST_CASE("what was read is written as RabbitMQ wrote it", "[access]") {
  const auto written = to_json(read(exported), "4.3.6");
  CHECK(sorted(written) == sorted(json::parse(exported)));
}

TEST_CASE("files of older versions are read", "[access]") {
  const auto all = read(R"({"rabbit_version":"3.7.0",
    "users":[{"name":"a","password_hash":"","hashing_algorithm":"rabbit_password_hashing_sha256",
              "tags":"administrator, x"},
             {"name":"b","password":"clear","tags":"","limits":[]}],
    "vhosts":[{"name":"/"},{"name":"d","description":"text","tags":["t"],"default_queue_type":"undefined"}],
    "policies":[{"vhost":"/","name":"ha","pattern":"^ha\\.","definition":{"ha-mode":"all"}}],
    "parameters":[{"component":"shovel","vhost":"/","name":"s","value":{"a":1}}]})");
  CHECK(all.users[0].value.tags == std::vector<std::string>{"administrator", "x"});
  CHECK_FALSE(all.users[0].password);
  REQUIRE(all.users[1].password);
  CHECK(all.users[1].password->reveal() == "clear");
  CHECK(all.vhosts[1].description == "text");
  CHECK(all.vhosts[1].tags == std::vector<std::string>{"t"});
  CHECK_FALSE(all.vhosts[1].default_queue_type);
  REQUIRE(all.report.warnings.size() == 1);
  CHECK(all.report.warnings[0].starts_with("policy 'ha' in vhost '/': ha-mode does nothing"));
  REQUIRE(all.parameters.size() == 1);
  // A password that waits to be hashed is not written.
  const auto text = json::serialize(to_json(all, "4.3.6"));
  CHECK(text.find("clear") == std::string::npos);
  CHECK(text.find("shovel") != std::string::npos);
}

TEST_CASE("a file of one virtual host names none", "[access]") {
  constexpr auto text = R"({"policies":[{"name":"p","pattern":"","definition":{"max-length":1}}],
    "parameters":[{"component":"vhost-limits","name":"limits","value":{"max-queues":1}}]})";
  CHECK(
      complaint(text) ==
      "policies[0] 'p': the field 'vhost' is missing\nparameters[0] 'limits': the field 'vhost' is missing");
  const auto all = definitions_of(text, "v");
  REQUIRE(all.has_value());
  CHECK(all->policies[0].vhost == "v");
  REQUIRE(all->vhosts.size() == 1);
  CHECK(all->vhosts[0].name == "v");
  CHECK(all->vhosts[0].limits.queues_max == 1);
}

TEST_CASE("what is no JSON object is refused as a whole", "[access]") {
  CHECK(complaint("{").starts_with("the definitions are not JSON: line 1, column 2: it ends"));
  CHECK(complaint("") == "the definitions are not JSON: line 1, column 1: it is empty");
  CHECK(complaint("[]") == "the definitions are not a JSON object");
  CHECK(complaint("\xe9").starts_with(
      "the definitions cannot be read: line 1, column 1 has a character that is not UTF-8"));
  CHECK(complaint("\xef\xbb\xbf{}").empty());
  CHECK(complaint(std::string_view{"\xff\xfe{\0}\0", 6}).empty());
}

TEST_CASE("an entry with a mistake is left out, and told with where it stands", "[access]") {
  CHECK(complaint(R"({"queues":5})") == "queues is not a list");
  CHECK(complaint(R"({"users":[5]})") == "users[0] is not an object");
  CHECK(complaint(R"({"users":[{"name":"a","tags":[]},{}]})") == "users[1]: the field 'name' is missing");
  CHECK(read(R"({"users":[{"name":"a","tags":[]},{}]})").users.size() == 1);
  CHECK(complaint(R"({"users":[{"name":5,"tags":[]}]})") == "users[0]: the field 'name' is not a string");
  CHECK(complaint(R"({"users":[{"name":"","tags":[]}]})") == "users[0] '': a user must have a name");
  CHECK(complaint(R"({"vhosts":[{}]})") == "vhosts[0]: the field 'name' is missing");
  CHECK(complaint(R"({"parameters":[{"component":"operator_policy","vhost":"v","name":"q","value":5}]})") ==
        "parameters[0] 'q': the field 'value' is not an object");
}

TEST_CASE("what is null, empty, or a number in quotes is no mistake", "[access]") {
  constexpr auto text = R"({"users":[{"name":"a","tags":null,"limits":null,"password_hash":null}],
    "vhosts":[{"name":"v","metadata":null,"limits":{"max-queues":"7","max-connections":null}}],
    "permissions":null, "topic_permissions":{}, "global_parameters":null, "queues":null, "bindings":{},
    "policies":[{"vhost":"v","name":"p","pattern":"","apply-to":null,"priority":"3",
                 "definition":{"max-length":"5","message-ttl":60000.0,"overflow":null}}],
    "parameters":[{"component":"vhost-limits","vhost":"v","name":"limits","value":[]}]})";
  CHECK(complaint(text).empty());
  const auto all = read(text);
  CHECK(all.vhosts.at(0).limits.queues_max == 7);
  REQUIRE(all.policies.size() == 1);
  CHECK(all.policies[0].value.priority == 3);
  CHECK(*all.policies[0].value.definition.find("max-length") == field_value::of_long(5));
  CHECK(*all.policies[0].value.definition.find("message-ttl") == field_value::of_long(60000));
  CHECK(all.policies[0].value.definition.size() == 2);
}

TEST_CASE("a policy of a plugin keeps the keys that mean something, and is exported with all", "[access]") {
  constexpr auto text = R"({"policies":[
    {"vhost":"/","name":"fed","pattern":"^a","apply-to":"all","priority":0,
     "definition":{"routing-key":"1234","message-ttl":60000,"queue-master-locator":"min-masters","x":{"y":[1]}}},
    {"vhost":"/","name":"only","pattern":"^b","apply-to":"queues","priority":9,"definition":{"shards-per-node":2}}]})";
  const auto all = read(text);
  REQUIRE(all.policies.size() == 2);
  CHECK(all.policies[0].value.definition.size() == 1);
  CHECK(all.policies[1].value.definition.empty());
  CHECK(all.report.left_out.empty());
  CHECK(all.report.warnings.size() == 4);
  CHECK(all.report.warnings[0] ==
        "policy 'fed' in vhost '/': routing-key is not supported; it is kept for an export");
  CHECK(sorted(to_json(all, "")).at("policies") == sorted(json::parse(text)).at("policies"));
  // One that matches comes before others, as in RabbitMQ, even if it does nothing here.
  vhost_policies vhost_rules;
  for (const auto& each : all.policies) vhost_rules.ordinary.set(each.value);
  CHECK(apply(vhost_rules, policy_subject::classic_queue, "b1").policy == "only");
  // As a setting of somebody who means this node, it stays a mistake.
  CHECK(policy_of(policy_kind::ordinary, "fed", json::parse(text).at("policies").at(0).as_object())
            .has_error());
}

TEST_CASE("patterns that cannot be matched are kept for an export", "[access]") {
  constexpr auto text = R"json({
    "policies":[{"vhost":"v","name":"q","pattern":"^(.*(?<!_error))?$","definition":{"max-length":1}}],
    "parameters":[{"component":"operator_policy","vhost":"v","name":"o",
                   "value":{"pattern":"(?=a)b(?=c)","definition":{"max-length":1}}}]})json";
  const auto all = read(text);
  CHECK(all.policies.empty());
  REQUIRE(all.report.left_out.size() == 2);
  CHECK(all.report.left_out[0].starts_with(
      "policies[0] 'q': pattern should be regular expression but is invalid"));
  CHECK(all.report.left_out[0].ends_with("; it is kept for an export"));
  const auto written = to_json(all, "");
  for (const auto* section : {"policies", "parameters"}) {
    CHECK(written.at(section) == json::parse(text).at(section));
  }
}

TEST_CASE("a file with a restriction that cannot be read is refused as a whole", "[access]") {
  const std::pair<const char*, const char*> files[] = {
      {R"json({"permissions":[{"user":"u","vhost":"v","configure":"(a)\\1","write":"","read":""}]})json",
       "permissions[0] 'u': the configure permission"},
      {R"json({"topic_permissions":[{"user":"u","vhost":"v","exchange":"e","write":"","read":"a(?<!b)"}]})json",
       "topic_permissions[0] 'u': "},
      {R"({"topic_permissions":[{"user":"u","vhost":"v","write":"","read":""}]})", "'exchange' is missing"},
      {R"({"topic_permissions":[5]})", "topic_permissions[0] is not an object"},
      {R"({"topic_permissions":{"user":"u"}})", "topic_permissions is not a list"},
      {R"({"topic_permissions":[{}],"topic_permissions":[]})", "appears more than once"},
      {R"({"topic-permissions":[{}]})", "did you mean 'topic_permissions'?"},
      {R"({"topic_rules":[{"user":"u"}]})", "'topic_rules' is not known, and names a user"},
      {R"({"users":5})", "users is not a list"},
      {R"({"users":[{"name":"u","limit":{"max-channels":1}}]})", "did you mean 'limits'?"},
      {R"({"users":[{"name":"u","limits":5}]})", "the limits are not an object"},
      {R"({"users":[{"name":"u","limits":{"max-channels":"few"}}]})", "'max-channels' is not an integer"},
      {R"({"vhosts":[{"name":"v","limits":{"max_queues":1}}]})", "'max_queues' is not known"}};
  for (const auto& [file, reason] : files) {
    INFO(file);
    const auto all = definitions_of(file);
    REQUIRE(all.has_error());
    CHECK(all.error().text.starts_with("nothing was imported"));
    CHECK(all.error().text.find(reason) != std::string::npos);
  }
  CHECK(definitions_of(R"({"topic-permissions":[]})").has_value());
}

TEST_CASE("a user whose password cannot be checked is there, and cannot log in", "[access]") {
  constexpr auto text = R"({"users":[
    {"name":"old","tags":[],"limits":{},"hashing_algorithm":"rabbit_password_hashing_md5","password_hash":"AAECAwQFBgcICQoLDA0ODxAREhM="},
    {"name":"cut","tags":[],"limits":{},"hashing_algorithm":"rabbit_password_hashing_sha256","password_hash":"!!"},
    {"name":"older","tags":"","password_hash":"AAECAwQFBgcICQoLDA0ODxAREhM="}]})";
  const auto all = read(text);
  REQUIRE(all.users.size() == 3);
  REQUIRE(all.report.warnings.size() == 3);
  CHECK(all.users[2].value.password.algorithm() == "rabbit_password_hashing_md5");
  CHECK(all.report.warnings[0].find("posthorn users password") != std::string::npos);
  for (const auto& entry : all.users) {
    CHECK_FALSE(*password_check{entry.value.password, secret{"anything"}, {1, 8192}}.run());
    CHECK_FALSE(entry.value.password.can_be_checked());
  }
  CHECK(to_json(all, "").at("users").at(0) == json::parse(text).at("users").at(0));
  CHECK(to_json(all, "").at("users").at(1).at("password_hash") == "");
}

TEST_CASE("what is misspelled is named with what was meant", "[access]") {
  CHECK(complaint(R"({"queus":[{"name":"q"}]})") ==
        "the section 'queus' is not known and was left out: did you mean 'queues'?");
  CHECK(complaint(R"({"Exchanges":[]})").find("did you mean 'exchanges'?") != std::string::npos);
  CHECK(
      complaint(
          R"({"policies":[{"vhost":"/","name":"p","pattern":"","apply_to":"queues","definition":{"max-length":1}}]})") ==
      "policies[0] 'p': the field 'apply_to' is not known and was not read: did you mean 'apply-to'?");
}

TEST_CASE("a section that stands there twice is told", "[access]") {
  constexpr auto text =
      R"({"queues":[{"name":"a\\\"{","users":[]}], "users":[{"name":"queues"}], "queues":[{"name":"b"}]})";
  CHECK(complaint(text) == "the section 'queues' appears more than once: only the last was used");
  CHECK(read(text).queues.size() == 1);
}

TEST_CASE("a section that nobody knows is kept for an export", "[access]") {
  constexpr auto text =
      R"({"shovel_settings":[{"a":1}],"product_name":"RabbitMQ","product_version":"4.3.6","explanation":"x"})";
  CHECK(complaint(text) ==
        "the section 'shovel_settings' is not known: it does nothing, and is kept for an export");
  CHECK(to_json(read(text), "").at("shovel_settings") == json::array{json::object{{"a", 1}}});
}

TEST_CASE("no mistake repeats a password", "[access]") {
  for (const auto* field : {"password", "password_hash"}) {
    for (const auto* value : {R"("hunter2hunter2")", R"(["hunter2hunter2"])"}) {
      for (const auto* rest :
           {R"("tags":5)", R"("tags":[],"limits":5)", R"("tags":[],"hashing_algorithm":"argon2id")"}) {
        const auto text =
            std::string{R"({"users":[{"name":"a",")"} + field + "\":" + value + "," + rest + "}]}";
        CHECK(complaint(text).find("hunter2") == std::string::npos);
      }
    }
  }
}

TEST_CASE("any text is a file of definitions or is refused", "[access]") {
  std::mt19937 random{5};
  const std::string whole = exported;
  constexpr std::string_view pieces[] = {"null", "5",  "[]",  "{}",    "\"\"",
                                         "true", "-1", "1.5", "\"(\"", "{\"a\":1}"};
  int read_count = 0;
  for (int round = 0; round < 4000; ++round) {
    auto text = whole;
    for (auto i = 1 + random() % 3; i > 0; --i) {
      const auto at = random() % text.size();
      switch (random() % 4) {
        case 0: text[at] = static_cast<char>(random() % 256); break;
        case 1: text.erase(at, 1 + random() % 20); break;
        case 2: text.resize(at); break;
        default: {  // another value after a colon
          const auto colon = text.find(':', at);
          if (colon == std::string::npos) break;
          const auto end = text.find_first_of(",}]", colon);
          text.replace(colon + 1, end == std::string::npos ? 0 : end - colon - 1,
                       pieces[random() % std::size(pieces)]);
        }
      }
      if (text.empty()) text = "{";
    }
    if (const auto all = definitions_of(text)) {
      ++read_count;
      // Definitions that were taken can be written, and taken again.
      const auto once = to_json(*all, "4.3.6");
      const auto again = definitions_of(json::serialize(once));
      INFO((again ? "" : again.error().text));
      REQUIRE(again.has_value());
      CHECK(to_json(*again, "4.3.6") == once);
    }
  }
  CHECK(read_count > 100);
}

TEST_CASE("what stands deep is refused, not followed", "[access]") {
  CHECK_FALSE(complaint(std::string(100'000, '[')).empty());
  CHECK_FALSE(complaint("{\"users\":" + std::string(1000, '[') + std::string(1000, ']') + "}").empty());
}

}  // namespace definitions_test

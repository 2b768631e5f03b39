#include "access/access_registry.hpp"

#include "tests/mailbox/printed_result.hpp"

#include <boost/json/object.hpp>
#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>
#include <catch2/catch_test_macros.hpp>

#include <string>

namespace access_registry_test {

using namespace posthorn;

namespace {

const password_cost cheap{1, 8192};

password_hash hash_of(const char* password) {
  return password_hash::of(secret{std::string{password}}, cheap).value();
}

access_registry first(access_registry::touched& touched) {
  return first_registry("guest", hash_of("guest"), touched);
}
access_registry first() {
  access_registry::touched ignored;
  return first(ignored);
}

result<access_answer> apply(access_registry& to, const access_command& command) {
  access_registry::touched ignored;
  return to.on(command, ignored);
}

policy length_policy(const char* name, std::int64_t length) {
  boost::json::object fields{{"pattern", "^q"}, {"definition", boost::json::object{{"max-length", length}}}};
  return policy_of(policy_kind::ordinary, name, fields).value().value;
}

// The access registry as it is after a restart.
access_registry stored_and_restored(const access_registry& from) {
  access_registry out;
  const auto back = [&](const std::string& name) {
    const auto text = from.record(name);
    REQUIRE(text.has_value());
    REQUIRE(out.restore(name, *text).has_value());
  };
  for (const auto& entry : from.vhosts()) back("v" + entry->what.name);
  from.users().for_each_user([&](const user& who) { back("u" + who.name); });
  return out;
}

}  // namespace

TEST_CASE("a node begins with a virtual host and a user who may do everything", "[access]") {
  access_registry::touched touched;
  const auto made = first(touched);
  CHECK(touched == access_registry::touched{"uguest", "v/"});
  REQUIRE(made.find_vhost("/") != nullptr);
  const auto guest = made.users().find("guest");
  REQUIRE(guest != nullptr);
  CHECK(guest->may_administer());
  CHECK(made.users().permissions("guest", "/")->allows(permission::configure, "anything"));
  CHECK(made.users().check("guest", secret{"guest"}, cheap).run().value());
  CHECK_FALSE(made.users().check("guest", secret{"other"}, cheap).run().value());
}

TEST_CASE("what is stored comes back as it was", "[access]") {
  auto made = first();
  REQUIRE(apply(made, put_vhost{"team", "of ours", {}, "quorum", true}));
  REQUIRE(apply(made, put_user{"alice", hash_of("wonder"), std::vector<std::string>{"monitoring"}}));
  REQUIRE(apply(made, put_permissions{"alice", "team", {"^a", "", ".*"}}));
  REQUIRE(apply(made, put_topic_permissions{"alice", "team", "events", {"^w", "^r"}}));
  REQUIRE(apply(made, put_vhost_limit{"team", "max-queues", 7}));
  REQUIRE(apply(made, put_user_limit{"alice", "max-channels", 3}));
  REQUIRE(apply(made, put_policy{policy_kind::ordinary, "team", length_policy("short", 5)}));
  REQUIRE(apply(made, put_policy{policy_kind::of_operator, "team", length_policy("cap", 9)}));

  const auto back = stored_and_restored(made);
  const auto team = back.find_vhost("team");
  REQUIRE(team != nullptr);
  CHECK(team->what == made.find_vhost("team")->what);
  CHECK(team->what.limits.queues_max == 7);
  REQUIRE(team->policies.ordinary.find("short") != nullptr);
  REQUIRE(team->policies.of_operator.find("cap") != nullptr);
  REQUIRE(back.users().find("alice") != nullptr);
  CHECK(*back.users().find("alice") == *made.users().find("alice"));
  const auto allowed = back.users().permissions("alice", "team");
  CHECK(allowed->allows(permission::configure, "abc"));
  CHECK_FALSE(allowed->allows(permission::write, "abc"));
  CHECK(allowed->allows_topic(permission::write, "events", "w1"));
  CHECK_FALSE(allowed->allows_topic(permission::write, "events", "r1"));
}

TEST_CASE("topic permissions go with their exchange", "[access]") {
  auto made = first();
  REQUIRE(apply(made, put_topic_permissions{"guest", "/", "events", {"^w", "^r"}}));
  REQUIRE(apply(made, put_topic_permissions{"guest", "/", "others", {"^w", "^r"}}));
  REQUIRE(apply(made, forget_exchange{"/", "events"}));
  CHECK(made.users().with_topic_permissions("/", "events").empty());
  CHECK(made.users().with_topic_permissions("/", "others") == std::vector<std::string>{"guest"});
  CHECK(apply(made, remove_topic_permissions{"guest", "/", "events"}).has_error());
}

TEST_CASE("a command that is refused changes nothing", "[access]") {
  auto made = first();
  const auto before = made.record("uguest");
  access_registry::touched touched;
  CHECK(made.on(put_permissions{"nobody", "/", {}}, touched).error().code == errc::unreachable);
  CHECK(made.on(put_permissions{"guest", "nowhere", {}}, touched).error().code == errc::unreachable);
  CHECK(made.on(put_permissions{"guest", "/", {"(", "", ""}}, touched).error().code == errc::refused);
  CHECK(made.on(put_user{"guest", {}, {}, put_user::when::if_new}, touched).error().code == errc::refused);
  CHECK(made.on(put_user{"", {}, {}}, touched).error().code == errc::refused);
  CHECK(made.on(put_user{"\xff", {}, {}}, touched).error().code == errc::refused);
  CHECK(made.on(put_user{std::string(256, 'n'), {}, {}}, touched).error().code == errc::refused);
  CHECK(made.on(put_vhost_limit{"/", "max-nothing", 1}, touched).error().code == errc::refused);
  CHECK(made.on(remove_policy{policy_kind::ordinary, "/", "none"}, touched).error().code ==
        errc::unreachable);
  CHECK(touched.empty());
  CHECK(made.record("uguest") == before);
}

TEST_CASE("a virtual host that is being deleted is nobody's, and cannot be added again before it is gone",
          "[access]") {
  auto made = first();
  REQUIRE(apply(made, put_vhost{"team", {}, {}, {}, true}));
  REQUIRE(apply(made, put_permissions{"guest", "team", {".*", ".*", ".*"}}));
  access_registry::touched touched;
  REQUIRE(made.on(close_vhost{"team"}, touched));
  CHECK(touched == access_registry::touched{"uguest", "vteam"});
  CHECK_FALSE(made.users().permissions("guest", "team")->may_open());
  CHECK(apply(made, put_vhost{"team", {}, {}, {}, false}).error().code == errc::overloaded);
  CHECK(apply(made, put_permissions{"guest", "team", {}}).error().code == errc::overloaded);
  CHECK(stored_and_restored(made).find_vhost("team")->closing);
  REQUIRE(apply(made, forget_vhost{"team"}));
  CHECK(made.find_vhost("team") == nullptr);
  CHECK_FALSE(made.record("vteam").has_value());
  CHECK(apply(made, put_vhost{"team", {}, {}, {}, true}).value() == access_answer::created);
}

TEST_CASE("of definitions, all that can be taken is taken", "[access]") {
  auto made = first();
  auto all = definitions_of(R"({"vhosts": [{"name": "v"}],
    "users": [{"name": "u", "tags": ["management"], "password_hash": ""}],
    "permissions": [{"user": "u", "vhost": "v", "configure": "", "write": ".*", "read": ""}],
    "policies": [{"vhost": "v", "name": "p", "pattern": ".*", "definition": {"max-length": 3}}]})");
  REQUIRE(all.has_value());
  const auto good = std::make_shared<const definitions>(std::move(*all));
  access_registry::touched touched;
  REQUIRE(made.on(import_definitions{good}, touched));
  CHECK(touched == access_registry::touched{"uu", "vv"});
  CHECK(made.users().permissions("u", "v")->allows(permission::write, "x"));
  CHECK(made.find_vhost("v")->policies.ordinary.find("p") != nullptr);

  auto mixed = definitions_of(R"({"vhosts": [{"name": "w", "default_queue_type": "odd"}],
    "permissions": [{"user": "nobody", "vhost": "w", "configure": "", "write": "", "read": ""},
                    {"user": "u", "vhost": "nowhere", "configure": "", "write": "", "read": ""},
                    {"user": "u", "vhost": "w", "configure": "", "write": "", "read": ".*"}]})");
  REQUIRE(mixed.has_value());
  const auto report = std::make_shared<import_report>();
  REQUIRE(apply(made, import_definitions{std::make_shared<const definitions>(std::move(*mixed)), report}));
  CHECK(made.users().permissions("u", "w")->allows(permission::read, "x"));
  REQUIRE(report->left_out.size() == 2);
  CHECK(report->left_out[0] ==
        "permissions of user 'nobody' in virtual host 'w': there is no user 'nobody': check the "
        "name, or add it first");
  REQUIRE(report->warnings.size() == 1);
  CHECK_FALSE(made.find_vhost("w")->what.default_queue_type.has_value());
}

TEST_CASE("a file of which nothing can be taken is refused, and changes nothing", "[access]") {
  auto made = first();
  auto wrong = definitions_of(
      R"({"permissions": [{"user": "nobody", "vhost": "/", "configure": "", "write": "", "read": ""}]})");
  REQUIRE(wrong.has_value());
  access_registry::touched touched;
  const auto done = made.on(
      import_definitions{std::make_shared<const definitions>(std::move(*wrong)), nullptr, true}, touched);
  REQUIRE(done.has_error());
  CHECK(done.error().text.find("there is no user 'nobody'") != std::string::npos);
  CHECK(touched.empty());
}

TEST_CASE("a topic permission for an unknown user fails its file, which changes nothing", "[access]") {
  auto made = first();
  auto file = definitions_of(R"({"users": [{"name": "intern"}],
    "permissions": [{"user": "intern", "vhost": "/", "configure": ".*", "write": ".*", "read": ".*"}],
    "topic_permissions": [{"user": "intren", "vhost": "/", "exchange": "amq.topic", "write": "", "read": ""}]})");
  REQUIRE(file.has_value());
  access_registry::touched touched;
  const auto done =
      made.on(import_definitions{std::make_shared<const definitions>(std::move(*file))}, touched);
  REQUIRE(done.has_error());
  CHECK(done.error().text.find("there is no user 'intren'") != std::string::npos);
  CHECK(touched.empty());
  CHECK(made.users().find("intern") == nullptr);
}

TEST_CASE("a file whose hashes cannot be checked locks nobody out", "[access]") {
  auto made = first();
  const auto import = [&](const std::string& hash) {
    auto file = definitions_of(R"({"users": [{"name": "guest", "tags": "administrator", "password_hash": ")" +
                               hash + R"("}]})");
    REQUIRE(file.has_value());
    REQUIRE(apply(made, import_definitions{std::make_shared<const definitions>(std::move(*file))}));
  };
  import("removed");
  CHECK(made.users().check("guest", secret{"guest"}, cheap).run().value());
  // One that is meant to have no password has none.
  import("");
  CHECK_FALSE(made.users().check("guest", secret{"guest"}, cheap).run().value());
}

TEST_CASE("a virtual host keeps what a file does not say of it", "[access]") {
  auto made = first();
  auto file = definitions_of(
      R"({"parameters": [{"component": "vhost-limits", "name": "limits", "value": {"max-queues": 9}}]})",
      "/");
  REQUIRE(apply(made, import_definitions{std::make_shared<const definitions>(std::move(*file))}));
  CHECK(made.find_vhost("/")->what.description == "Default virtual host");
  CHECK(made.find_vhost("/")->what.limits.queues_max == 9);
}

TEST_CASE("what was kept unread is exported, through a restart, until it has a successor", "[access]") {
  auto made = first();
  constexpr auto text = R"({"vhosts": [{"name": "v"}],
    "users": [{"name": "u", "hashing_algorithm": "rabbit_password_hashing_md5", "password_hash": "AAECAwQFBgcICQoLDA0ODxAREhM="}],
    "policies": [{"vhost": "v", "name": "behind", "pattern": "(?<=a)b", "definition": {"max-length": 3}},
                 {"vhost": "v", "name": "odd", "pattern": "", "definition": {"max-length": 1, "of-a-plugin": 1}}],
    "parameters": [{"vhost": "v", "component": "shovel", "name": "s", "value": {"a": 1}}],
    "shovels": {"a": 1}})";
  const auto import = [&] {
    auto file = definitions_of(text);
    REQUIRE(file.has_value());
    REQUIRE(apply(made, import_definitions{std::make_shared<const definitions>(std::move(*file))}));
  };
  import();
  import();  // once more gives no second copy
  // The version before this reads such records: it knows neither the keys nor the hash, and passes over what it does not know.
  for (const auto* record : {"vv", "uu"}) {
    auto fields = boost::json::parse(made.record(record).value()).as_object();
    fields.erase("posthorn-later");
    const auto rest = boost::json::serialize(fields);
    CHECK(rest.find("of-a-plugin") == std::string::npos);
    CHECK(rest.find("md5") == std::string::npos);
  }
  auto back = stored_and_restored(made);
  REQUIRE(back.restore("g", made.record("g").value()));
  const auto exported = to_json(back.exported(), "");
  CHECK(exported.at("policies").as_array().size() == 2);
  CHECK(boost::json::serialize(exported).find("(?<=a)b") != std::string::npos);
  CHECK(boost::json::serialize(exported).find("of-a-plugin") != std::string::npos);
  CHECK(exported.at("parameters").as_array().size() == 1);
  CHECK(exported.at("shovels") == boost::json::object{{"a", 1}});
  CHECK(back.users().find("u")->password.algorithm() == "rabbit_password_hashing_md5");
  CHECK(to_json(back.exported("v"), "").at("policies").as_array().size() == 2);
  CHECK_FALSE(to_json(back.exported("/"), "").contains("shovels"));

  REQUIRE(apply(back, put_policy{policy_kind::ordinary, "v", length_policy("behind", 5)}));
  CHECK(to_json(back.exported(), "").at("policies").as_array().size() == 2);
  REQUIRE(apply(back, remove_policy{policy_kind::ordinary, "v", "behind"}));
  CHECK(to_json(back.exported(), "").at("policies").as_array().size() == 1);
  // One that was never understood can be cleared, too.
  REQUIRE(apply(made, remove_policy{policy_kind::ordinary, "v", "behind"}));
  CHECK(to_json(made.exported(), "").at("policies").as_array().size() == 1);
}

TEST_CASE("what stands as deep as a file may, is read again from the store", "[access]") {
  auto made = first();
  const auto deep = std::string(98, '[') + "1" + std::string(98, ']');
  auto file = definitions_of(R"({"vhosts": [{"name": "v"}], "shovels": )" + deep + "}");
  REQUIRE(file.has_value());
  REQUIRE(apply(made, import_definitions{std::make_shared<const definitions>(std::move(*file))}));
  access_registry back;
  REQUIRE(back.restore("g", made.record("g").value()));
  CHECK(to_json(back.exported(), "").contains("shovels"));
}

TEST_CASE("what is kept unread has a bound, and the import says when it is reached", "[access]") {
  auto made = first();
  auto file = definitions_of(R"({"vhosts": [{"name": "v"}], "shovels": [")" +
                             std::string(unread_size_max, 'x') + R"("]})");
  const auto report = std::make_shared<import_report>();
  REQUIRE(apply(made, import_definitions{std::make_shared<const definitions>(std::move(*file)), report}));
  CHECK(made.find_vhost("v") != nullptr);
  REQUIRE(report->warnings.size() == 1);
  CHECK_FALSE(to_json(made.exported(), "").contains("shovels"));
}

TEST_CASE("what is exported is imported again as it was", "[access]") {
  auto made = first();
  REQUIRE(apply(made, put_vhost{"team", {}, {}, {}, true}));
  REQUIRE(apply(made, put_user{"alice", hash_of("wonder"), std::vector<std::string>{"monitoring"}}));
  REQUIRE(apply(made, put_permissions{"alice", "team", {"^a", "", ".*"}}));
  const auto text = boost::json::serialize(to_json(made.exported(), "4.3.6"));
  CHECK(text.find("wonder") == std::string::npos);
  auto read = definitions_of(text);
  REQUIRE(read.has_value());
  access_registry other;
  REQUIRE(apply(other, import_definitions{std::make_shared<const definitions>(std::move(*read))}));
  CHECK(boost::json::serialize(to_json(other.exported(), "4.3.6")) == text);
}

}  // namespace access_registry_test

#include "access/identity.hpp"

#include "access/token_shape.hpp"

#include <catch2/catch_test_macros.hpp>

using namespace posthorn;

TEST_CASE("grants add up in the virtual hosts that they match", "[access][identity]") {
  const auto who = identity::make({"a.b",
                                   "ldap",
                                   {},
                                   {{"^team", permission::read, "^{vhost}-"},
                                    {"^team1$", permission::read, "^{username}$"},
                                    {"^team1$", permission::write, ""}}})
                       .value();
  CHECK_FALSE(who->permissions_in("/")->may_open());
  CHECK_FALSE(who->permissions_in("team2")->allows(permission::read, "a.b"));
  const auto granted = who->permissions_in("team1");
  CHECK(granted->may_open());
  CHECK(granted->allows(permission::read, "team1-orders"));
  CHECK(granted->allows(permission::read, "a.b"));
  CHECK_FALSE(granted->allows(permission::read, "team2-orders"));
  CHECK_FALSE(granted->allows(permission::read, "axb"));
  CHECK_FALSE(granted->allows(permission::write, "a.b"));
  CHECK_FALSE(granted->has_topics("a.b"));
}

TEST_CASE("one grant must match both the exchange and the routing key", "[access][identity]") {
  const auto who =
      identity::make({"anna",
                      "oauth2",
                      {},
                      {{".*", permission::write, "^x$", "^{client_id}$"}, {".*", permission::write, "^y$"}}})
          .value();
  const auto granted = who->permissions_in("/")->for_client("c+");
  REQUIRE(granted);
  CHECK(granted->has_topics("x"));
  CHECK(granted->allows_topic(permission::write, "x", "c+"));
  CHECK(granted->allows_topic(permission::write, "y", "cc"));
  CHECK_FALSE(granted->allows_topic(permission::write, "x", "cc"));
  CHECK_FALSE(granted->allows_topic(permission::read, "y", "cc"));
}

TEST_CASE("an identity has a local user's rights only if the registry authorizes it", "[access][identity]") {
  user_accounts users;
  REQUIRE(users.set({"anna", {}, {"administrator"}}).has_value());
  REQUIRE(users.set_permissions("anna", "/", {".*", ".*", ".*"}).has_value());
  for (const bool is_local : {false, true}) {
    const auto who = identity::make({.name = "anna", .backend = "ldap", .uses_registry = is_local}).value();
    CHECK(user_of(users, "anna", who.get())->may_administer() == is_local);
    CHECK(permissions_of(users, "anna", who.get(), "/")->may_open() == is_local);
  }
}

TEST_CASE("an identity needs a usable name and valid grants", "[access][identity]") {
  for (const auto* name : {"", "(data directory)", "a\tb", "\xFF"})
    CHECK_FALSE(identity::make({name, "ldap"}).has_value());
  CHECK_FALSE(identity::make({std::string(256, 'a'), "ldap"}).has_value());
  CHECK_FALSE(identity::make({"anna", "ldap", {}, {{"(", permission::read, ""}}}).has_value());
  CHECK_FALSE(identity::make({"anna", "ldap", {}, std::vector<grant>(identity::grants_max + 1)}).has_value());
}

TEST_CASE("an identity survives its encoding, and expires on time", "[access][identity]") {
  const std::chrono::sys_seconds end{std::chrono::seconds{100}};
  identity_spec spec{"Zoë", "oauth2", {"monitoring"}, {{"^/$", permission::write, "\\.", "k"}}, end};
  const auto who = decode_identity(encode_identity(*identity::make(spec).value())).value();
  CHECK(who->spec() == spec);
  CHECK(who->is_expired(end));
  CHECK_FALSE(who->is_expired(end - std::chrono::milliseconds{1}));
  spec.expires_at = std::chrono::sys_seconds::max();
  CHECK_FALSE(identity::make(spec).value()->is_expired(end));
  for (const auto* text : {"", "[]", R"({"name":"anna"})"}) CHECK_FALSE(decode_identity(text).has_value());
}

TEST_CASE("a password with dots is not a token", "[access][identity]") {
  CHECK(looks_like_token("eyJhbGciOiJub25lIn0.e30."));
  for (const auto* text :
       {"", "eyJ.a.b", "eyJhbGciOiJub25lIn0", "eyJhbGciOiJub25lIn0.e30", "a-long-pass-phrase-with.two.dots"})
    CHECK_FALSE(looks_like_token(text));
}

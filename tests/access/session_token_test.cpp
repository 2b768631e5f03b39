#include "access/session_token.hpp"
#include "access/access_registry.hpp"
#include "base/json_text.hpp"

#include <catch2/catch_test_macros.hpp>

#include <string>

namespace session_token_test {

using namespace posthorn;

namespace {

constexpr std::int64_t minute = 60'000;

struct node {
  node() {
    does(put_user{"alice", hash_of("one"), std::vector<std::string>{"administrator"}});
    does(begin_passes{new_pass_key()});
  }
  void does(const access_command& command) { REQUIRE(registry.on(command, touched).has_value()); }
  void has(const std::string& name, const password_hash& password) {
    does(put_user{.name = name, .password = password, .tags = std::nullopt});
  }
  static password_hash hash_of(std::string password) {
    return password_hash::of(secret{std::move(password)}, {}, password_hash::scheme::sha256).value();
  }
  session_token signs_in(std::string name) const {
    return {std::move(name), 0, 0, registry.passes().epoch()};
  }
  bool takes(const session_token& pass) const { return registry.passes().is_good(pass); }

  access_registry registry;
  access_registry::touched touched;
};

}  // namespace

TEST_CASE("a pass comes back as it was sealed, and only with its key", "[access]") {
  const auto key = new_pass_key();
  const session_token pass{"älice; \"", 1, 2, 3};
  const auto text = sealed(pass, key);
  CHECK(unsealed(text, key) == pass);
  CHECK(text.find_first_not_of("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_") ==
        std::string::npos);
  CHECK(sealed(pass, key) != text);
  CHECK_FALSE(unsealed(text, new_pass_key()));
  CHECK_FALSE(unsealed("", key));
  CHECK_FALSE(unsealed("none", key));
  CHECK_FALSE(unsealed(std::string(100'000, 'A'), key));
}

TEST_CASE("a pass that was changed anywhere is none", "[access]") {
  const auto key = new_pass_key();
  const auto text = sealed({"alice", 1, 2, 3}, key);
  for (std::size_t i = 0; i < text.size(); ++i) {
    auto changed = text;
    changed[i] = changed[i] == 'A' ? 'B' : 'A';
    // The last character has bits that mean nothing, which libsodium refuses if they are set.
    CHECK_FALSE(unsealed(changed, key));
  }
}

TEST_CASE("a pass ends after an hour without use, and after twelve hours", "[access]") {
  session_token pass{"alice", 0, 0, 0};
  CHECK_FALSE(pass.is_over(60 * minute));
  CHECK(pass.is_over(60 * minute + 1));
  pass.renewed_at = 12 * 60 * minute;
  CHECK_FALSE(pass.is_over(12 * 60 * minute));
  CHECK(pass.is_over(12 * 60 * minute + 1));
}

TEST_CASE("a new password ends the passes of its user, and of nobody else", "[access]") {
  node n;
  n.has("bob", node::hash_of("two"));
  const auto alice = n.signs_in("alice"), bob = n.signs_in("bob");
  n.does(put_user{"alice", std::nullopt, std::vector<std::string>{"monitoring"}});
  CHECK(n.takes(alice));
  n.has("alice", node::hash_of("three"));
  CHECK_FALSE(n.takes(alice));
  CHECK(n.takes(bob));
  CHECK(n.takes(n.signs_in("alice")));
}

TEST_CASE("a user who comes back has none of the passes of before", "[access]") {
  node n;
  const auto before = n.signs_in("alice");
  const auto password = n.registry.users().find("alice")->password;
  n.does(remove_user{"alice"});
  n.has("alice", password);
  CHECK_FALSE(n.takes(before));
}

TEST_CASE("a user is signed out everywhere", "[access]") {
  node n;
  const auto pass = n.signs_in("alice");
  n.does(end_passes{"alice"});
  CHECK_FALSE(n.takes(pass));
  CHECK_FALSE(n.registry.on(end_passes{"nobody"}, n.touched).has_value());
}

TEST_CASE("the book of passes survives a restart, and stands in no export", "[access]") {
  node n;
  const auto ended = n.signs_in("alice");
  n.does(end_passes{"alice"});
  const auto good = n.signs_in("alice");
  access_registry next;
  for (const auto& name : n.touched) REQUIRE(next.restore(name, *n.registry.record(name)).has_value());
  CHECK(next.passes() == n.registry.passes());
  CHECK(next.passes().is_good(good));
  CHECK_FALSE(next.passes().is_good(ended));
  CHECK(json_text(to_json(n.registry.exported(), "")).find(n.registry.passes().key()) == std::string::npos);
}

TEST_CASE("a node keeps its key, and writes nothing of passes before the first", "[access]") {
  node n;
  const auto key = n.registry.passes().key();
  n.does(begin_passes{new_pass_key()});
  CHECK(n.registry.passes().key() == key);
  access_registry fresh;
  access_registry::touched touched;
  REQUIRE(fresh.on(put_user{"alice", node::hash_of("one"), std::nullopt}, touched).has_value());
  REQUIRE(fresh.on(remove_user{"alice"}, touched).has_value());
  CHECK(touched == access_registry::touched{"ualice"});
}

TEST_CASE("the book of passes does not grow with all who were ever signed out", "[access]") {
  session_token_registry book;
  book.begin(new_pass_key());
  const session_token early{"early", 0, 0, book.epoch()};
  for (std::size_t i = 0; i <= session_token_registry::ended_max; ++i)
    CHECK(book.end_all_of("user" + std::to_string(i)));
  CHECK(book.text().size() < 40 * session_token_registry::ended_max);
  CHECK_FALSE(book.is_good(early));
  CHECK(book.is_good({"early", 0, 0, book.epoch()}));
}

TEST_CASE("the list of signed-out passes is bounded, and forgets none that could still be used", "[access]") {
  session_token_registry book;
  book.begin(new_pass_key());
  const auto is_good = [&](const char* user, std::int64_t at) { return book.is_good({user, at, at, 0}); };
  const auto count = static_cast<std::int64_t>(session_token_registry::signed_out_max);
  for (std::int64_t at = 0; at < count; ++at) book.end_one("alice", at, at);
  CHECK(session_token_registry::of_text(book.text()) == book);
  CHECK_FALSE(is_good("alice", 0));
  CHECK(is_good("alice", count));
  CHECK(is_good("bob", 0));
  book.end_one("bob", 0, count);
  CHECK_FALSE(is_good("bob", 1));
  CHECK_FALSE(is_good("alice", 0));
  const auto later = 3 * session_token::age_max.count();
  book.end_one("carol", later, later);
  CHECK(is_good("carol", later + 1));
  CHECK(book.text().size() < 300);
}

}  // namespace session_token_test

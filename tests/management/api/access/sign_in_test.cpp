#include "management/api/access/sign_in.hpp"
#include "net/http/authorization.hpp"
#include "tests/management/management_under_test.hpp"

#include <catch2/catch_test_macros.hpp>

#include <string>

namespace sign_in_test {

using namespace posthorn;
using namespace posthorn::http;

namespace {

// guest/guest and monitor/m may come in; with a pass, who is there.
struct guarded_broker : open_broker {
  void check_login(std::string user, std::string password, bool is_local, std::function<void(login)> answer,
                   login_origin) const override {
    if (user == "guest" && !is_local) return answer(login::loopback_only);
    const bool is_right = (user == "guest" && password == "guest") ||
                          (user == "monitor" && password == "m") || (user == "nobody" && password == "n");
    answer(is_right ? login::accepted : login::refused);
  }
  login check_certified(std::string_view user, bool is_local) const override {
    return user == "guest" && !is_local ? login::loopback_only : login::accepted;
  }
};

std::string header_of(const response& of, std::string_view name) {
  for (const auto& [known, value] : of.headers) {
    if (known == name) return value;
  }
  return {};
}

struct browser {
  request from_page(std::string method, std::string path, std::string body = {}) const {
    request out;
    out.method = std::move(method);
    out.path = std::move(path);
    out.body = std::move(body);
    out.remote = boost::asio::ip::make_address("127.0.0.1");
    out.host = "node:15672";
    out.origin = "http://node:15672";
    out.is_from_page = true;
    out.cookie = cookie;
    return out;
  }
  response asks(const request& what) {
    auto got = node(what);
    if (const auto set = header_of(got, "Set-Cookie"); !set.empty()) cookie = set.substr(0, set.find(';'));
    return got;
  }
  response asks(std::string method, std::string path, std::string body = {}) {
    return asks(from_page(std::move(method), std::move(path), std::move(body)));
  }
  response signs_in(const std::string& user, const std::string& password) {
    return asks("POST", "/api/session", R"({"user":")" + user + R"(","password":")" + password + R"("})");
  }

  guarded_broker broker;
  management_under_test node{broker};
  std::string cookie;
};

}  // namespace

TEST_CASE("a browser signs in, and needs no password from then on", "[http][session]") {
  browser b;
  CHECK(b.asks("GET", "/api/session").status == 401);
  CHECK(b.asks("GET", "/api/whoami").status == 401);
  const auto got = b.signs_in("guest", "guest");
  CHECK(got.status == 200);
  const auto set = header_of(got, "Set-Cookie");
  CHECK(set.starts_with("posthorn_15672="));
  for (const auto* part : {"; HttpOnly", "; SameSite=Strict", "; Path=/"})
    CHECK(set.find(part) != std::string::npos);
  CHECK(set.find("Secure") == std::string::npos);
  CHECK(b.asks("GET", "/api/whoami").status == 200);
  CHECK(b.asks("GET", "/api/session").body.find(R"("name":"guest")") != std::string::npos);
  CHECK(b.asks("DELETE", "/api/session").status == 204);
  CHECK(b.asks("GET", "/api/whoami").status == 401);
}

TEST_CASE("with TLS, the cookie never travels without", "[http][session]") {
  browser b;
  auto asked = b.from_page("POST", "/api/session", R"({"user":"guest","password":"guest"})");
  asked.is_encrypted = true;
  asked.host = "node";
  asked.origin = "https://node";
  const auto set = header_of(b.asks(asked), "Set-Cookie");
  CHECK(set.starts_with("posthorn_443="));
  CHECK(set.find("; Secure") != std::string::npos);
}

TEST_CASE("a wrong password, and a body that is none, sign nobody in", "[http][session]") {
  browser b;
  const auto got = b.signs_in("guest", "wrong");
  CHECK(got.status == 401);
  CHECK(header_of(got, "WWW-Authenticate").empty());
  CHECK(b.signs_in("nobody", "n").status == 403);  // has no tag
  for (const auto* body : {"", "{", "[]", R"({"user":"guest"})", R"({"user":1,"password":2})"})
    CHECK(b.asks("POST", "/api/session", body).status == 400);
  CHECK(b.cookie.empty());
}

TEST_CASE("guest signs in on the node's own machine only", "[http][session]") {
  browser b;
  auto asked = b.from_page("POST", "/api/session", R"({"user":"guest","password":"guest"})");
  asked.remote = boost::asio::ip::make_address("10.0.0.1");
  CHECK(b.asks(asked).status == 401);
  CHECK(b.signs_in("guest", "guest").status == 200);
  asked = b.from_page("GET", "/api/whoami");
  asked.remote = boost::asio::ip::make_address("10.0.0.1");
  CHECK(b.asks(asked).status == 401);
}

TEST_CASE("a page of another site changes nothing, whatever cookie comes with it", "[http][session]") {
  browser b;
  REQUIRE(b.signs_in("guest", "guest").status == 200);
  const auto change = b.from_page("DELETE", "/api/users/manager");
  auto foreign = change;
  foreign.origin = "http://evil.example";
  CHECK(b.asks(foreign).status == 403);
  auto without_origin = change;
  without_origin.origin.clear();
  CHECK(b.asks(without_origin).status == 403);
  auto without_header = change;
  without_header.is_from_page = false;
  CHECK(b.asks(without_header).status == 403);
  auto other_port = change;
  other_port.origin = "http://node:8080";
  CHECK(b.asks(other_port).status == 403);
  CHECK(b.asks(change).status == 204);
  auto sign_in = b.from_page("POST", "/api/session", R"({"user":"guest","password":"guest"})");
  sign_in.origin = "http://evil.example";
  CHECK(b.asks(sign_in).status == 403);
}

TEST_CASE("a cookie that was changed is none", "[http][session]") {
  browser b;
  REQUIRE(b.signs_in("guest", "guest").status == 200);
  b.cookie.back() = b.cookie.back() == 'A' ? 'B' : 'A';
  CHECK(b.asks("GET", "/api/whoami").status == 401);
  b.cookie = "posthorn_15672=";
  CHECK(b.asks("GET", "/api/whoami").status == 401);
}

TEST_CASE("signing out everywhere ends the cookie that somebody still has", "[http][session]") {
  browser b;
  REQUIRE(b.signs_in("monitor", "m").status == 200);
  const auto kept = b.cookie;
  CHECK(b.asks("DELETE", "/api/users/guest/sessions").status == 401);  // somebody else's
  CHECK(b.asks("DELETE", "/api/users/monitor/sessions").status == 204);
  b.cookie = kept;
  CHECK(b.asks("GET", "/api/whoami").status == 401);
  CHECK(b.signs_in("monitor", "m").status == 200);
  CHECK(b.asks("GET", "/api/whoami").status == 200);
}

TEST_CASE("tools go on with a password, and need no header", "[http][session]") {
  browser b;
  request asked;
  asked.method = "DELETE";
  asked.path = "/api/users/manager";
  asked.authorization = basic_authorization({"guest", "guest"});
  asked.remote = boost::asio::ip::make_address("127.0.0.1");
  CHECK(b.asks(asked).status == 204);
  asked.authorization = basic_authorization({"guest", "wrong"});
  const auto refused = b.asks(asked);
  CHECK(refused.status == 401);
  CHECK(header_of(refused, "WWW-Authenticate").empty());  // a browser would open its own dialogue
  asked.authorization.clear();
  CHECK_FALSE(header_of(b.asks(asked), "WWW-Authenticate").empty());
}

}  // namespace sign_in_test

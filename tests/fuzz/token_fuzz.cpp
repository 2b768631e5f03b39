// What OAuth 2 clients and providers send. The input is read as a token, as a token's header and claims, as scopes, as a
// JWKS, as a key file and as a discovery document.
//
// Beyond not crashing, this must hold:
//   1. No token is accepted: the fuzzer does not have the private key.
//   2. A reason for the log is one line.
//   3. Accepted claims have not expired, and each valid scope becomes valid patterns.
//   4. A percent-encoded name in a scope matches that name, and not a longer one.
#include "base/base64.hpp"
#include "base/url.hpp"
#include "broker/auth/access_token.hpp"
#include "broker/auth/oauth_provider.hpp"
#include "broker/auth/token_scopes.hpp"
#include "tests/broker/auth/token_signer.hpp"

using namespace posthorn;

namespace {

constexpr std::chrono::sys_seconds now{std::chrono::seconds{1000}};
const oauth_settings settings{.resource_server_id = "mq",
                              .additional_scopes_key = {"roles", "a.b.c"},
                              .scope_aliases = {{"admin", "mq.tag:administrator mq.read:*/{sub}"}}};

void expect_one_line(const std::string& text) {
  expects(!text.empty() && text == one_line(text), "a reason is one line");
}

void read_as_token(std::string_view input) {
  static const std::vector keys{
      oauth_test::token_signer{"ec"}.public_key(),
      oauth_test::token_signer{"rsa", cjose_jwk_create_RSA_random(2048, nullptr, 0, nullptr)}.public_key()};
  static const auto foreign = oauth_test::token_signer{"ec"}.token();
  for (const auto& token :
       {std::string{input}, base64_of(input, base64_form::url_safe) + foreign.substr(foreign.find('.'))}) {
    const auto checked = check_token(token, keys, settings, now);
    expects(!checked.who, "no token is accepted");
    expect_one_line(checked.who.error().text);
  }
}

void read_as_scopes(std::string_view input) {
  boost::json::object claims;
  claims["sub"] = "(a";
  claims["scope"] = json_of_text(input);
  const auto rights = rights_of_claims(claims, settings);
  for (const auto& warning : rights.warnings) expect_one_line(warning);
  for (const auto& each : rights.grants)
    expects(identity::make({.name = "app", .backend = "oauth2", .grants = {each}}).has_value(),
            "the patterns are valid");

  const std::string name{input.substr(0, 100)};
  if (name.empty()) return;
  claims["scope"] = "mq.read:*/" + percent_encode(name);
  const auto who = identity::make(
      {.name = "app", .backend = "oauth2", .grants = rights_of_claims(claims, settings).grants});
  const auto allowed = who.value()->permissions_in("v");
  expects(allowed->allows(permission::read, name), "a name matches itself");
  expects(!allowed->allows(permission::read, name + '\n'), "a name matches no longer one");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view input{reinterpret_cast<const char*>(data), size};
  read_as_token(input);
  read_as_scopes(input);
  const auto checked = check_claims(input, settings, now);
  expects(!checked.who || !(*checked.who)->is_expired(now), "accepted claims have not expired");
  if (const auto keys = parse_jwks(input); !keys) expect_one_line(keys.error().text);
  if (const auto key = signing_key::from_file("a", input); !key) expect_one_line(key.error().text);
  if (const auto found = parse_discovery(input, "https://idp.example"); !found)
    expect_one_line(found.error().text);
  return 0;
}

// The arguments of `tokens.create`, and the text of a call token, which any stranger can send.
//
// Beyond not crashing, this must hold:
//   1. What is accepted is within the limits, and survives being written and read.
//   2. A sealed token opens as the same token, but not with another key, and not after any change.
//   3. No input opens as a token.
//   4. A token allows nothing for a kind that its rules do not name.
#include "access/call_token.hpp"

#include "tests/fuzz/invariant.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>

using namespace posthorn;
using fuzz::require;

namespace {

const std::string key(64, 'a'), other_key(64, 'b');

void check_rules(const call_token& token) {
  for (const auto& rule : token.rules) {
    const auto other = rule.kind + 'x';
    if (std::ranges::find(token.rules, other, &token_rule::kind) != token.rules.end()) continue;
    for (const auto& name : rule.handlers)
      require(!token.allows_message(other + '/' + rule.id, name), "a rule allows only its kind's messages");
    for (const auto& name : rule.outputs)
      require(!token.allows_output(other + '/' + rule.id, name), "a rule allows only its kind's outputs");
    require(!token.allows_list(other, rule.list, rule.value), "a rule allows only its kind's list");
  }
}

void check_seal(call_token token, std::size_t chance) {
  token.issuer = "shop";
  token.expires_at = 1'893'456'000'000;
  token.epoch = chance % 1000;
  const auto sealed = seal_call_token(token, key);
  if (!fuzz::is_accepted(sealed)) return;
  require(is_call_token(*sealed) && sealed->size() <= call_token::text_size_max, "a token has its form");
  require(open_call_token(*sealed, key) == token, "a token survives its seal");
  require(!open_call_token(*sealed, other_key), "another key opens no token");
  auto altered = *sealed;
  altered[chance % altered.size()] ^= static_cast<char>(1U << (chance / altered.size() % 8));
  require(!open_call_token(altered, key), "an altered token does not open");
  require(!open_call_token(sealed->substr(0, chance % sealed->size()), key), "a cut token does not open");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string text{reinterpret_cast<const char*>(data), size};
  require(!open_call_token(text, key) && !open_call_token(std::string{call_token::prefix} + text, key),
          "no stranger can make a token");
  const auto token = read_call_token(text);
  if (!fuzz::is_accepted(token)) return 0;
  require(!token->subject.empty() && token->subject.size() <= 255 && !token->rules.empty() &&
              token->rules.size() <= call_token::rules_max &&
              token->claims.size() <= call_token::claims_size_max &&
              token->lifetime >= call_token::lifetime_min && token->lifetime <= call_token::lifetime_max,
          "a token is within its limits");
  const auto again = read_call_token(token->json());
  require(again && *again == *token, "a token survives being written and read");
  require(calling_user::parse(token->user().text()) == token->user(), "its user survives");
  check_rules(*token);
  check_seal(*token, std::hash<std::string>{}(text));
  return 0;
}

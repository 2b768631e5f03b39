// The user who has called an actor or a run, as the node has authenticated it.
//
// It travels as a *user text*: the name of a local user, or a JSON object. An envelope of the origin AMQP 0-9-1 keeps the
// text as its native metadata. No protocol lets a client set that field, so a client cannot forge a user.
//
// Threads   plain values.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

class envelope;
struct envelope_source;

struct calling_user {
  std::string subject;
  std::string via = "local";  // "local", "token", "oauth2" or "ldap"
  std::string issuer{};       // the user who has issued the token
  std::string claims = "{}";  // a JSON object

  // Returns nullopt for an empty or invalid text.
  [[nodiscard]] static std::optional<calling_user> parse(std::string_view text);
  [[nodiscard]] std::string text() const;

  friend bool operator==(const calling_user&, const calling_user&) = default;
};

// Returns the user text, which is empty if the message has no user.
[[nodiscard]] std::string_view user_of(const envelope& message) noexcept;
// Returns the source for an envelope with this user. It refers to `user_text`.
[[nodiscard]] envelope_source source_of_user(std::string_view user_text) noexcept;
[[nodiscard]] bool is_token_holder(std::string_view user_text);

}  // namespace posthorn

// Parses the messages of a client in the SASL mechanisms PLAIN (RFC 4616), SCRAM (RFC 5802, section 7) and
// OAUTHBEARER (RFC 7628).
//
// Each function returns nullopt if the message is malformed or too long, or if the client wants to act as another
// user or to use channel binding.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn::kafka {

inline constexpr std::size_t sasl_message_size_max = 8192;  // PLAIN and OAUTHBEARER may add a token.

struct plain_message {
  std::string_view user, password;  // These point into the message.
};

// The token names the user, so the authorization id is ignored.
struct bearer_message {
  std::string_view token;
  std::optional<std::string_view> vhost{};  // from the extension of this name
};

struct scram_first_message {
  std::string header, bare;  // Together they are the message. The transcript begins with `bare`.
  std::string user, nonce;
};

struct scram_final_message {
  std::string without_proof;  // The transcript ends with this.
  std::string header;         // It must repeat that of the first message.
  std::string nonce, proof;
};

[[nodiscard]] std::optional<plain_message> parse_plain(std::string_view message);
[[nodiscard]] std::optional<bearer_message> parse_bearer(std::string_view message);
[[nodiscard]] std::optional<scram_first_message> parse_scram_first(std::string_view message);
[[nodiscard]] std::optional<scram_final_message> parse_scram_final(std::string_view message);

}  // namespace posthorn::kafka

// The node's side of the handshake of ZMTP 3.1, 3.0 and 2.0.
//
//   signature --> version --> greeting --> hello --> login --on_login--> metadata --> done --> accept
//
// `read` makes the unnamed steps. Only PLAIN has `hello`. ZMTP 2.0 has neither `greeting` nor `metadata`.
//
// Threads   plain values.
#pragma once

#include "gateway/zmtp/frame.hpp"
#include "gateway/zmtp/settings.hpp"

#include <utility>

namespace posthorn::zmtp {

enum class version : std::uint8_t { v2_0, v3_0, v3_1 };
[[nodiscard]] std::string_view name_of(version spoken) noexcept;

// The rows of the table in docs/broker/zeromq.md.
enum class role : std::uint8_t { producer, consumer, publisher, subscriber, requester, worker };

struct socket_type {
  std::string_view name;
  role acts_as = role::producer;
  std::string_view counterpart;  // The node presents itself as this type.
};

struct credentials {
  std::string user, password;
};

struct peer_description {
  version speaks = version::v3_1;
  socket_type socket{};
  std::string identity;
  // The properties X-exchange, X-queue and X-confirm.
  std::optional<std::string> exchange, queue;
  std::optional<bool> confirm;
};

inline constexpr std::size_t greeting_size = 64;
[[nodiscard]] std::string greeting(mechanism_kind mechanism, bool is_server);
// Returns nullopt for a mechanism other than NULL and PLAIN. The greeting must be complete.
[[nodiscard]] std::optional<mechanism_kind> mechanism_in(std::string_view received);
// Appends to the data of READY or INITIATE.
void append_property(std::string& out, std::string_view name, std::string_view value);

class handshake {
public:
  enum class phase : std::uint8_t { signature, version, greeting, hello, login, metadata, done };

  explicit handshake(mechanism_kind mechanism) noexcept : mechanism_{mechanism} {}

  [[nodiscard]] phase at() const noexcept { return phase_; }
  [[nodiscard]] const peer_description& peer() const noexcept { return peer_; }
  // Returns true once the peer would understand an ERROR.
  [[nodiscard]] bool has_commands() const noexcept {
    return phase_ >= phase::greeting && peer_.speaks != version::v2_0;
  }

  // Makes one step, and appends the node's response to `out`. Returns the number of bytes read, or 0 if the input is
  // incomplete. Do not call it at `login` or `done`. No error contains a password.
  [[nodiscard]] result<std::size_t> read(std::string_view input, std::string& out);
  // Returns true if HELLO had no password. The property X-token may then bring one that HELLO is too small for.
  [[nodiscard]] bool lacks_password() const noexcept {
    return mechanism_ == mechanism_kind::plain && credentials_.password.empty();
  }
  // Both strings are empty with the mechanism NULL.
  [[nodiscard]] credentials take_credentials() noexcept { return std::exchange(credentials_, {}); }
  void on_login(std::string& out);
  // Appends the end of the handshake, after which the peer sends messages.
  void accept(std::string& out) const;

private:
  result<std::size_t> read_signature(std::string_view input, std::string& out);
  result<std::size_t> read_version(std::string_view input, std::string& out);
  result<std::size_t> read_greeting(std::string_view input);
  result<std::size_t> read_command(std::string_view input);
  result<void> on_hello(std::string_view data);
  result<void> on_metadata(std::string_view data);
  result<void> on_property(std::string_view name, std::string_view value);

  mechanism_kind mechanism_;
  phase phase_ = phase::signature;
  peer_description peer_;
  credentials credentials_;
};

}  // namespace posthorn::zmtp

// A user whom an external back end (OAuth 2, LDAP) has logged in. Its tags and permissions are resolved at login, so no
// later check does I/O. See docs/operating/logins.md.
//
// A local user has no identity: wherever an `identity_ptr` is null, the access registry decides by name.
//
// Threads   immutable; any number of threads may read it.
#pragma once

#include "access/user_accounts.hpp"

#include <chrono>
#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

// One permission. Grants add up. The strings are regular expressions (access/pattern.hpp) that match anywhere unless
// anchored, and an empty one allows nothing. {username} stands for exactly the user's name; in `name` and `routing_key`,
// {vhost} stands for the virtual host, and in `routing_key`, {client_id} for an MQTT client's id.
struct grant {
  std::string vhost;  // The user may open every virtual host that one of its grants matches.
  permission which = permission::read;
  std::string name;                // queues, exchanges and topics
  std::string routing_key = ".*";  // for publishing to and binding from the topic exchanges among them

  friend bool operator==(const grant&, const grant&) = default;
};

struct identity_spec {
  std::string name;
  std::string backend;  // the one that authenticated the user: "oauth2", "ldap" or "internal"
  std::vector<std::string> tags{};
  std::vector<grant> grants{};
  std::optional<std::chrono::sys_seconds> expires_at{};
  // If true, the back end "internal" authorizes: the user has the current tags, permissions and limits of the local user
  // of this name, and `tags` and `grants` are empty.
  bool uses_registry = false;

  friend bool operator==(const identity_spec&, const identity_spec&) = default;
};

class identity;
using identity_ptr = std::shared_ptr<const identity>;

class identity {
public:
  static constexpr std::size_t grants_max = 1024;

  // Rejects a name that is empty, reserved, longer than 255 bytes or has control characters; too many tags or grants; and
  // an invalid pattern.
  [[nodiscard]] static result<identity_ptr> make(identity_spec spec);

  [[nodiscard]] const identity_spec& spec() const noexcept { return spec_; }
  [[nodiscard]] const std::string& name() const noexcept { return spec_.name; }
  [[nodiscard]] bool is_expired(std::chrono::system_clock::time_point now) const noexcept;

  // These two ignore `uses_registry`; see `user_of` and `permissions_of`. Neither returns null.
  [[nodiscard]] const std::shared_ptr<const user>& as_user() const noexcept { return user_; }
  [[nodiscard]] vhost_permissions_ptr permissions_in(std::string_view vhost) const;

private:
  struct compiled_grant {
    pattern vhost, name, routing_key;
  };

  identity() = default;

  identity_spec spec_;
  std::shared_ptr<const user> user_;
  std::vector<compiled_grant> compiled_;  // one for each of spec_.grants
};

// Whether the user's rights come from the access registry. `external` is null for a local user.
[[nodiscard]] inline bool uses_registry(const identity* external) noexcept {
  return external == nullptr || external->spec().uses_registry;
}
// Whether the local user of the same name has a part in the login, with its password or its rights.
[[nodiscard]] bool involves_local_user(const identity* external) noexcept;
// The tags and limits of a user who is logged in. Returns null if its local user was removed. Does not check expiry.
[[nodiscard]] std::shared_ptr<const user> user_of(const user_accounts& users, std::string_view name,
                                                  const identity* external);
// Its permissions; never null. If they come from grants, their `resources()` is null. Does not check expiry.
[[nodiscard]] vhost_permissions_ptr permissions_of(const user_accounts& users, std::string_view name,
                                                   const identity* external, std::string_view vhost);

// JSON without any secret, for the store and for other nodes. It is not signed.
[[nodiscard]] std::string encode_identity(const identity& who);
[[nodiscard]] result<identity_ptr> decode_identity(std::string_view text);

}  // namespace posthorn

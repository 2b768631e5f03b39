// Issues call tokens. A token lets a browser or another stranger call named handlers of named actors, and nothing
// else. See docs/services/live.md.
//
//   auto issued = posthorn::token_issuer{client}.create(
//       {.subject = "anna", .allow = {posthorn::allow_rule::actor(room["1"]).handlers<Say, Look>().outputs(text)}});
//
// Ownership   a `token_issuer` is a value that must not outlive its client, node or test node.
// Threads     any but an actor's, because the call blocks.
// Errors      `refused` for an invalid rule, for a client that has not logged in as a local user, and for a user whose
//             tokens a kind does not accept: see `service::token_issuers`.
#pragma once

#include "posthorn/standard.hpp"

#include "base/result.hpp"
#include "base/time_span.hpp"
#include "posthorn/list_position.hpp"
#include "posthorn/output.hpp"
#include "posthorn/turn.hpp"

#include <chrono>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

// Selects actors or runs, and says what the holder of a token may do with them. A new rule allows nothing.
class allow_rule {
public:
  // Selects the actor or run "kind/id".
  [[nodiscard]] static allow_rule actor(std::string_view name);
  // The same with an address.
  template <class Handle>
  [[nodiscard]] static allow_rule actor(const actor_address<Handle>& which) {
    return actor(which.name());
  }
  // Selects those of a kind whose ids begin with `start`. It must end with a separator such as ':'. An empty one
  // selects all.
  [[nodiscard]] static allow_rule prefix(std::string_view kind, std::string_view start);
  // Allows `stored_states::page` and `count` for one value of a list or an index. Add nothing to such a rule.
  [[nodiscard]] static allow_rule list(std::string_view kind, std::string_view list, const list_value& value);

  // Allows these messages, queries, signals and updates. The input of a workflow allows its start. The rule has the ids
  // of the structs, so it allows no other struct of the same name.
  template <class... Messages>
  [[nodiscard]] allow_rule handlers() const {
    return handlers({type_of<Messages>()...});
  }
  // The same with names, such as those of a kind in another language.
  [[nodiscard]] allow_rule handlers(const std::vector<std::string>& names) const;
  // Allows reading these outputs.
  template <class... Values>
  [[nodiscard]] allow_rule outputs(output_handle<Values>... which) const {
    return outputs({std::string{which.name()}...});
  }
  // The same with names.
  [[nodiscard]] allow_rule outputs(const std::vector<std::string>& names) const;
  // Allows waiting for a run's result.
  [[nodiscard]] allow_rule result() const;
  // Allows cancelling a run.
  [[nodiscard]] allow_rule cancel() const;

private:
  friend class token_issuer;
  using texts = std::vector<std::pair<std::string, std::string>>;

  explicit allow_rule(texts selection) : selection_{std::move(selection)} {}

  texts selection_;  // the names and values of its JSON fields
  std::vector<std::string> handlers_, outputs_;
  bool allows_result_ = false, allows_cancel_ = false;
};

// The content of a new token.
struct token_options {
  std::string subject{};  // the holder's name in your application, with 1 to 255 bytes
  std::string claims{};   // a JSON object of up to 1 KiB, which handlers and the holder can read
  time_span expires_after = std::chrono::minutes{10};  // from one second to one hour
  std::vector<allow_rule> allow{};                     // 1 to 32 rules
};

// A token for `client_settings::token`, or for a browser.
struct issued_token {
  std::string token{};                                 // It is a secret, and begins with "pht_".
  std::chrono::system_clock::time_point expires_at{};  // The node closes the holder's connections then.
};

// Issues tokens. A token never allows more than its issuer may do at the time of a call.
class token_issuer {
public:
  // The issuer is the user of a `service_client`. For a node or a test node it is `user`, or else guest.
  template <class Node>
  requires requires(Node& one) { one.control("", ""); }
  explicit token_issuer(Node& of, std::string user = {})
      : call_{[&of](std::string_view operation, std::string_view arguments) {
          return of.control(operation, arguments);
        }},
        user_{std::move(user)} {}

  // Returns a new token. The node does not store it.
  [[nodiscard]] result<issued_token> create(const token_options& options) const;

private:
  std::function<result<std::string>(std::string_view, std::string_view)> call_;
  std::string user_;
};

}  // namespace posthorn

// A JSON message from an HTTP request to a durable actor, with the request's trace context and idempotency key.
// broker/interfaces/requests.hpp has the actor's side.
//
// Threads   called on the HTTP server's threads; callbacks run on any.
#pragma once

#include "management/api/core/call.hpp"
#include "management/api/core/topology_request.hpp"
#include "management/views/durable_view.hpp"

#include <chrono>
#include <functional>
#include <optional>
#include <string>

namespace posthorn::http {

// Returns the response for an Idempotency-Key that is invalid.
[[nodiscard]] std::optional<response> refusal_of_key(const call& asked);
// Returns 404 for a kind that no node has, and 503 for one that this node should run but lacks.
[[nodiscard]] response no_such_kind(const call& asked, const std::string& kind);
// Returns the name "KIND/ID" of a route's actor.
[[nodiscard]] std::string actor_in_path(const call& asked);
// Returns the text of a reply of the type `posthorn.error`.
[[nodiscard]] std::string text_of_error(const typed_json& reply);
// Returns the response for such a reply, with the code and data of its error.
[[nodiscard]] response response_of_error(unsigned status, const typed_json& reply,
                                         std::string_view error = {});
[[nodiscard]] response key_conflict();

class actor_request {
public:
  // The longest wait. A node that has forwarded the request waits a little longer.
  static constexpr std::chrono::seconds wait_max{20};
  // Gets nullopt if no reply has come in time.
  using reply_taker = std::function<void(const std::optional<typed_json>&)>;

  // The caller has checked the user's permissions, and that `actor` can be the name of an actor. `refuse` makes
  // the response if the node does not accept the message.
  actor_request(const call& asked, std::string actor, typed_json message,
                response (*refuse)(const refusal&) = refusal_response);

  // The actor sees a hash of the key and the user's name, so that users cannot read each other's replies.
  void set_key(const std::string& key);
  void require_reply();
  void set_header(std::string_view name, field_value value);
  void set_deadline(std::chrono::milliseconds within) { order_.deadline = within; }
  void set_body(std::string json) { order_.body = std::move(json); }

  // Responds with `accepted` when the message is durable.
  void send(response accepted, const responder& answer) const;
  // The same for a key that may have been used before. It also waits a moment for the actor to report a conflict.
  void send_with_used_key(response accepted, const responder& answer) const;
  // Calls `take`, or else `answer` if the message cannot be sent.
  void await_reply(std::chrono::milliseconds within, reply_taker take, const responder& answer) const;
  // The same, but it responds with 504 itself if it knows why the reply is late.
  void ask(std::chrono::milliseconds within, reply_taker take, const responder& answer) const;
  // Does the same as those above, but starts no actor. The user must have the permission to write to the name.
  // `key` is empty only for a query: a handler may reply to another request by its address alone, which calls share.
  struct call_terms {
    std::string_view key{};
    bool is_key_generated = false;
    std::chrono::milliseconds within{0};  // 0: until the message is durable, and a used key was compared
  };
  void start_call(const call_terms& terms, std::function<void(const durable_view::call_result&)> done) &&;
  // Returns a function that says why this request waits, or returns an empty string. It may outlive the request.
  [[nodiscard]] auto wait_reason() const {
    return [actors = actors_, actor = order_.routing_key] { return actors->wait_reason(actor); };
  }

private:
  [[nodiscard]] std::string digest_of_key(std::string_view key);
  void publish(std::function<void(std::optional<response>)> done) const;

  publish_get_view* mail_;
  durable_view* actors_;
  response (*refuse_)(const refusal&);
  publish_order order_;
  std::string account_;
  std::string key_;                  // the digest that `set_key` has made
  std::shared_ptr<const user> who_;  // null for the holder of a call token
  vhost_permissions_ptr permissions_;
};

}  // namespace posthorn::http

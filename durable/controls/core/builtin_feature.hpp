// A feature that the node implements with durable actors of its own, such as schedules. Its kind has one shard, and is added
// to every node when it is first used. States, map values and messages are JSON.
//
// Clients cannot address these actors. Their messages come from `control_hub::ask`, from `post_to_builtin`, and from other
// built-in actors. Any actor can also reply to them, if the request's correlation id has `requests::step_prefix`. That reply
// goes to the handler of `requests::step_reply_type`. A client can cause such a reply, so the id needs a random part.
//
// Threads   a feature is a constant.
#pragma once

#include "access/builtin_definitions.hpp"
#include "durable/controls/core/control_call.hpp"
#include "durable/turns/turn.hpp"

#include <map>
#include <vector>

namespace posthorn {
class metrics_text;
struct problem;
}  // namespace posthorn

namespace posthorn::control {

struct builtin_feature {
  // It must not block. It either throws `call_failure`, or sees to it that `done` is called.
  using operation = void (*)(node_context&, const control_call&, const completion& done);

  std::string_view kind{};  // is empty if the feature has only operations
  std::map<std::string_view, operation> operations{};
  // Adds the handlers, queries and indexes. A handler may throw `call_failure` before its first effect, and the sender
  // then gets that failure.
  void (*complete_kind)(actor_kind&) = nullptr;

  // The remaining functions may be null.

  // Returns what to store for an entry of a definitions file, or throws `call_failure`. `present` may be null.
  boost::json::object (*check_definition)(std::string_view name, const boost::json::object& given,
                                          const boost::json::object* present) = nullptr;
  // Runs in a turn when the actor's definition has changed. `next` is null if it was deleted. Quick changes may arrive
  // as one, so a definition that was deleted and created again may only show by another `created`.
  void (*on_definition)(raw_turn&, const builtin_definition* next) = nullptr;
  // These two are called only if the kind is in use.
  void (*add_metrics)(const node_context&, metrics_text&) = nullptr;
  void (*find_problems)(const node_context&, std::vector<problem>&) = nullptr;
};

// durable/builtin_features.cpp has the list.
[[nodiscard]] const std::vector<builtin_feature>& builtin_features();
[[nodiscard]] std::shared_ptr<const actor_kind> make_builtin_kind(const builtin_feature& feature);

// This request makes an actor read its definition from the catalog of its node, which must have the given `revision`.
inline constexpr std::string_view refresh_type = "posthorn.refresh";
// This reply has the `kind` and `text` of a `call_failure`.
inline constexpr std::string_view failure_type = "posthorn.failure";

// Returns an empty object unless the bytes are a JSON object.
[[nodiscard]] boost::json::object object_in(std::span<const std::byte> bytes);
// The result points into `text`.
[[nodiscard]] typed_message json_message(std::string_view type, std::string_view text);
void set_json_state(raw_turn& turn, const boost::json::object& state);
void reply_with_json(raw_turn& turn, const boost::json::object& value);

struct builtin_request {
  std::string to{}, type{};
  boost::json::object body{};
  std::string key{};  // an idempotency key, or empty
  bool is_urgent = false;
};
[[nodiscard]] envelope_ptr envelope_of(const builtin_request& request, std::string_view reply_to = {},
                                       std::string_view correlation = {});
// Sends from the turn of any actor, which gets the reply. Throws `turn_error` if the kind is not in use.
void post_to_builtin(raw_turn& turn, const builtin_request& request, std::string_view correlation = {});

}  // namespace posthorn::control

#include "durable/controls/core/builtin_feature.hpp"

#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/queues/queue_port.hpp"
#include "durable/kinds/kind_table.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/requests/call_envelope.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>

namespace posthorn::control {
namespace {

// This map entry has the revision of the actor's definition, and that of the kind when the actor read it.
constexpr std::string_view applied_map = "posthorn.definition", applied_key = "applied";

void refresh_definition(const builtin_feature& feature, raw_turn& turn, const boost::json::value& asked) {
  auto& catalog = *turn.context().node.access;
  const auto access = catalog.snapshot();
  const boost::json::value applied =
      object_in(turn.map_get(applied_map, applied_key).value_or(std::vector<std::byte>{}));
  const auto seen = access->revision_of(feature.kind);
  const auto seen_before = static_cast<std::int64_t>(number_at(applied, "seen"));
  // This changes nothing if the node only lags. A catalog that was restored from an earlier time becomes the newer one.
  if (seen < seen_before) catalog.post(access_request{use_builtin{std::string{feature.kind}, seen_before}});
  if (seen < std::max(seen_before, static_cast<std::int64_t>(number_at(asked, "revision"))))
    return turn.reply_status(turn.caller(), requests::pending_type, raw_turn::reply_way::now);
  const auto next = access->find_definition(feature.kind, turn.id());
  const auto revision = next ? next->revision : 0;
  if (revision == static_cast<std::int64_t>(number_at(applied, "revision"))) {
    if (!turn.exists()) turn.forget();
    return;
  }
  turn.map_put(applied_map, applied_key,
               json_message("", json_text(boost::json::object{{"revision", revision}, {"seen", seen}})));
  feature.on_definition(turn, next.get());
}

actor_kind::handler with_failure_replies(actor_kind::handler handle, bool is_query) {
  return [inner = std::move(handle), is_query](raw_turn& turn, std::span<const std::byte> body,
                                               body_format format) {
    try {
      inner(turn, body, format);
    } catch (const call_failure& why) {
      if (!turn.wants_reply()) throw;
      turn.reply_raw(json_message(
          failure_type,
          json_text(boost::json::object{{"kind", static_cast<int>(why.kind)}, {"text", why.what()}})));
      if (!is_query && !turn.exists()) turn.forget();
    }
  };
}

}  // namespace

std::shared_ptr<const actor_kind> make_builtin_kind(const builtin_feature& feature) {
  auto kind = std::make_shared<actor_kind>();
  kind->name = feature.kind;
  kind->shards = shard_rule{kind->name};
  kind->state_type = json_state_type;
  kind->state_format = body_format::json;
  kind->print_state = [](std::span<const std::byte> state) { return json_text(object_in(state)); };
  kind->journal.same_state = [](auto a, auto b) { return std::ranges::equal(a, b); };
  // An actor that lost its reminder to the dead letters would stand still.
  kind->rules.delivery_limit = 100'000;
  kind->supervision.back_off.maximum = std::chrono::seconds{10};
  if (feature.on_definition != nullptr) {
    kind->handlers[std::string{refresh_type}] = [&feature](raw_turn& turn, std::span<const std::byte> body,
                                                           body_format) {
      refresh_definition(feature, turn, object_in(body));
    };
  }
  feature.complete_kind(*kind);
  for (auto& [type, handle] : kind->handlers)
    handle = with_failure_replies(std::move(handle), kind->is_query(type));
  return kind;
}

boost::json::object object_in(std::span<const std::byte> bytes) {
  auto parsed = parse_json({reinterpret_cast<const char*>(bytes.data()), bytes.size()}).value;
  return parsed.is_object() ? std::move(parsed.get_object()) : boost::json::object{};
}

typed_message json_message(std::string_view type, std::string_view text) {
  return {std::string{type}, std::as_bytes(std::span{text}), body_format::json};
}

void set_json_state(raw_turn& turn, const boost::json::object& state) {
  const auto text = json_text(state);
  const auto bytes = std::as_bytes(std::span{text});
  turn.set_state_bytes({bytes.begin(), bytes.end()});
}

void reply_with_json(raw_turn& turn, const boost::json::object& value) {
  turn.reply_raw(json_message(requests::result_type, json_text(value)));
}

envelope_ptr envelope_of(const builtin_request& request, std::string_view reply_to,
                         std::string_view correlation) {
  call_fields call{.to = request.to, .type = request.type, .reply_to = reply_to, .correlation = correlation};
  if (request.is_urgent) call.priority = requests::urgent_priority;
  if (!request.key.empty()) {
    call.headers.add(std::string{requests::key_header}, field_value::of_string(request.key));
  } else if (is_name_of_client(reply_to)) {
    call.headers.add(std::string{requests::reply_always_header}, field_value::of_bool(true));
  }
  const auto body = json_text(request.body);
  return make_call_envelope(call, std::as_bytes(std::span{body}));
}

void post_to_builtin(raw_turn& turn, const builtin_request& request, std::string_view correlation) {
  const auto& node = turn.context().node;
  const auto port = node.durable->find(request.to);
  if (!port) throw turn_error{kinds_of(node).why_nowhere(request.to).text};
  turn.send_to({&port, 1}, envelope_of(request, turn.self(), correlation), /*must_exist=*/true, request.to);
}

}  // namespace posthorn::control

#include "durable/workflows/step_heartbeats.hpp"

#include "base/json_parse.hpp"
#include "broker/node_context.hpp"
#include "durable/encoding/flat_records.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/workflow.capnp.h"
#include "durable/workflows/run_history.hpp"
#include "durable/workflows/step_id.hpp"
#include "mailbox/message/properties.hpp"

#include <boost/json/array.hpp>

namespace posthorn::workflows {

namespace {

// Its keys are NONCE.STEP, and all have the same nonce.
constexpr std::string_view heartbeat_map = "heartbeats";

std::string_view heartbeat_key(const raw_turn& turn, std::string_view id) {
  return requests::rest_of(id, turn.self(), requests::step_prefix);
}

}  // namespace

std::optional<call_heartbeat> heartbeat_of(const raw_turn& turn, std::string_view id) {
  const auto found = turn.map_get(heartbeat_map, heartbeat_key(turn, id));
  if (!found) return std::nullopt;
  auto reader = record_reader(*found);
  const auto in = reader.getRoot<stored_workflow::Heartbeat>();
  return call_heartbeat{in.getAt(), in.getAttempt(), text_string(in.getProgress())};
}

void store_heartbeat(raw_turn& turn, std::string_view id, const call_heartbeat& last) {
  const auto key = heartbeat_key(turn, id);
  const auto first = turn.map_page(heartbeat_map, {}, 1);
  if (!first.empty() && !first.front().key.starts_with(key.substr(0, key.find('.') + 1)))
    turn.map_clear(heartbeat_map);
  const auto flat = flat_record<stored_workflow::Heartbeat>(last.progress.size(), [&last](auto out) {
    out.setAt(last.at);
    out.setAttempt(last.attempt);
    out.setProgress(last.progress);
  });
  turn.map_put(heartbeat_map, key, {type_text(capnp::typeId<stored_workflow::Heartbeat>()), flat});
}

bool take_heartbeat(raw_turn& turn, const run_record& run) {
  const auto properties = turn.message().properties();
  if (text_property(properties, property::type) != requests::heartbeat_type) return false;
  const auto id = step_id::in(turn.self(), turn.correlation_id().value_or(""));
  if (id.what != step_id::role::reply || id.nonce != run.nonce || id.step > run.step_count) return true;
  const auto last = call_heartbeat::in(turn.message().body());
  if (!last || requests::options::of(properties).is_reply_only)
    throw unreadable_message{"only the calls of activities have heartbeats"};
  store_heartbeat(turn, id.of_reply, *last);
  return true;
}

void add_heartbeats(const raw_turn& turn, const run_record& run, boost::json::object& report) {
  if (turn.map_page(heartbeat_map, {}, 1).empty()) return;
  for (const auto* const list : {"steps", "waits_for"}) {
    for (auto& step : report.at(list).as_array()) {
      const auto number = step.at("number").to_number<std::uint32_t>();
      const auto last =
          heartbeat_of(turn, step_id::text_of(turn.self(), step_id::role::reply, run.nonce, number));
      if (!last) continue;
      // The progress of a function in C++ is any text.
      auto progress = parse_json(last->progress);
      if (progress.failure && !last->progress.empty()) progress.value = last->progress;
      step.as_object()["heartbeat"] = boost::json::object{
          {"at", last->at}, {"attempt", last->attempt}, {"progress", std::move(progress.value)}};
    }
  }
}

}  // namespace posthorn::workflows

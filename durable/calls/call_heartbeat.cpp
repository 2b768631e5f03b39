#include "durable/calls/call_heartbeat.hpp"

#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "broker/node_context.hpp"
#include "durable/turns/turn.hpp"

#include <caf/actor_system.hpp>
#include <caf/telemetry/metric_registry.hpp>

namespace posthorn {

namespace {

// Both series appear together, so that the first timeout shows as an increase.
void count_heartbeat_outcome(const node_context& node, const std::string& kind, bool is_missed) {
  auto* const family = node.system.metrics().counter_family(
      "posthorn", "call-heartbeats", {"kind", "outcome"},
      "Heartbeats that were stored, and attempts that failed for a missed one.", "1", true);
  auto* const stored = family->get_or_add({{"kind", kind}, {"outcome", "stored"}});
  auto* const missed = family->get_or_add({{"kind", kind}, {"outcome", "missed"}});
  (is_missed ? missed : stored)->inc();
}

}  // namespace

void call_heartbeat::send_to(const reply_address& caller, raw_turn& turn) const {
  if (!requests::is_step(caller.to, caller.correlation)) return;
  const auto body = json_text(
      boost::json::object{{"at", at}, {"attempt", attempt}, {"progress", parse_json(progress).value}});
  turn.post_raw(caller.to,
                {std::string{requests::heartbeat_type}, std::as_bytes(std::span{body}), body_format::json},
                {caller.correlation}, /*must_exist=*/false);
}

std::optional<call_heartbeat> call_heartbeat::in(std::span<const std::byte> body) {
  // JSON escapes one byte of a string with up to six.
  if (body.size() > 8 * progress_size_max) return std::nullopt;
  auto parsed =
      parse_json({reinterpret_cast<const char*>(body.data()), body.size()}, progress_depth_max + 1).value;
  if (!parsed.is_object()) return std::nullopt;
  auto& all = parsed.get_object();
  if (!all["at"].is_int64() || !all["attempt"].is_int64()) return std::nullopt;
  return call_heartbeat{all["at"].get_int64(), static_cast<std::uint32_t>(all["attempt"].get_int64()),
                        json_text(all["progress"])};
}

std::string problem_of_progress(std::string_view json) {
  if (json.size() <= call_heartbeat::progress_size_max &&
      is_valid_json(json, call_heartbeat::progress_depth_max))
    return {};
  return "the progress of a heartbeat must be JSON of at most " +
         std::to_string(call_heartbeat::progress_size_max) + " bytes and " +
         std::to_string(call_heartbeat::progress_depth_max) + " levels";
}

void count_heartbeat(const node_context& node, const std::string& kind) {
  count_heartbeat_outcome(node, kind, /*is_missed=*/false);
}

std::string report_missed_heartbeat(const node_context& node, const std::string& kind, std::int64_t timeout) {
  count_heartbeat_outcome(node, kind, /*is_missed=*/true);
  return "the attempt sent no heartbeat for " + std::to_string(timeout) + " ms";
}

}  // namespace posthorn

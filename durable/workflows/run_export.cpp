#include "durable/workflows/run_export.hpp"

#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "durable/workflows/export_format.hpp"
#include "durable/workflows/run_turn.hpp"

namespace posthorn::workflows {

namespace {

exported_run run_to_export(raw_turn& turn) {
  const run_history history{turn};
  const auto& run = history.record;
  const auto problem = stop_reason(turn);
  if (run.state == run_state::none) {
    if (!problem.empty()) throw turn_error{"there is no history yet, because " + problem};
    turn.mark_not_found();
    throw turn_error{"there is no run " + in_quotes(turn.self())};
  }
  const auto state = run.has_failed_compensation                           ? requests::compensation_failed
                     : run.state == run_state::running && !problem.empty() ? "stopped"
                                                                           : to_string(run.state);
  return {turn.self(), std::string{state}, std::to_string(run.nonce), history.read()};
}

void reply_with_history(raw_turn& turn, std::span<const std::byte> body, body_format) {
  const auto query = parse_json({reinterpret_cast<const char*>(body.data()), body.size()}, 2).value;
  if (!query.is_object())
    throw turn_error{R"(the body must be {} or such as {"from": 80, "execution": "17"})"};
  const auto run = run_to_export(turn);
  const auto from = number_at(query, "from");
  const bool continues = text_at(query, "execution") == run.execution && from < run.entries.size();
  const auto page = history_page(run, continues ? from : 0);
  turn.reply_raw({std::string{requests::history_type}, std::as_bytes(std::span{page}), body_format::json});
}

}  // namespace

void add_history_query(actor_kind& kind) {
  kind.handlers[std::string{requests::history_type}] = reply_with_history;
  kind.queries.emplace(requests::history_type);
}

}  // namespace posthorn::workflows

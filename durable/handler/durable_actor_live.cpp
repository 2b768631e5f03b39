// The part of a durable actor that reads its outputs, and stores what attempts write to them.
#include "access/definitions/definitions_entry.hpp"
#include "base/answer_field.hpp"
#include "base/exception_text.hpp"
#include "base/json_parse.hpp"
#include "base/readable_text.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/vhost.hpp"
#include "durable/handler/actor_handler.hpp"
#include "durable/outputs/output_log.hpp"
#include "durable/turns/run_indexing.hpp"

namespace posthorn {

void actor_handler::read_output(raw_turn& turn) {
  const auto body = turn.message().body();
  const auto asked = parse_json({reinterpret_cast<const char*>(body.data()), body.size()}).value;
  const auto name = text_at(asked, "output");
  const auto state = kind_->is_workflow
                         ? kind_->indexes.at(std::string{requests::run_state_index})(state_.state)
                         : std::nullopt;
  const auto missing = !kind_->outputs.contains(name) ? "the kind " + in_quotes(kind_->name) +
                                                            " has no output " + in_quotes(shortened(name))
                       : kind_->is_workflow && !state ? "there is no run " + in_quotes(name_)
                                                      : std::string{};
  if (!missing.empty()) {
    turn.mark_not_found();
    throw turn_error{missing};
  }
  const auto events = outputs::output_log{node_, entries_, name, node_.now()}.read(
      text_at(asked, "after"), has_run_ended_ ? state.value_or("") : "");
  if (events.empty())
    return turn.reply_status(turn.caller(), requests::pending_type, raw_turn::reply_way::now);
  turn.reply_raw({std::string{requests::result_type}, std::as_bytes(std::span{events}), body_format::json});
}

bool actor_handler::store_outputs(outgoing& to, std::int64_t now) {
  if (kind_->outputs.empty() || !kind_->is_workflow) return false;
  std::vector<outputs::due_part> due;
  if (remote_) remote_->collect_outputs(due);
  if (functions_.calls) functions_.calls->collect_outputs(due);
  const auto vhost = due.empty() ? nullptr : node_.actors_vhost.lock();
  if (!vhost) return false;
  const auto where = vhost->snapshot();
  const delivery no_message;
  const occasion when{now};
  for (auto& one : due) {
    entries_.discard_turn();
    outgoing sent;
    node_turn turn{parts_for(*where, no_message, sent, when)};
    try {
      if (!one.store(turn)) one.from->close();
      entries_.commit_turn(sent.writes);
      to.append(std::move(sent));
    } catch (const std::exception& e) {
      one.from->close(exception_text(e));
    }
    unwritten_outputs_.push_back(std::move(one.from));
  }
  entries_.discard_turn();
  return true;
}

}  // namespace posthorn

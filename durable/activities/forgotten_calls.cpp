#include "durable/activities/forgotten_calls.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "durable/activities/stored_calls.hpp"
#include "durable/controls/limits/permits.hpp"
#include "durable/encoding/flat_records.hpp"
#include "durable/kinds/call_options.hpp"
#include "durable/turns/wait_checks.hpp"
#include "durable/workflow.capnp.h"

namespace posthorn {
namespace {

// This bounds the messages of one turn.
constexpr std::size_t released_at_once_max = 1000;

void leave_limit_of_call(raw_turn& turn, const call_options& options, std::string_view ticket) {
  permits::leave(turn, options.limit_or(turn.context().kind.name), ticket);
}

void fail_forgotten_call(raw_turn& turn, const reply_address& caller) {
  wait_checks::try_release(turn, [&] {
    turn.reply_error(caller, "the call was erased, because " + in_quotes(turn.self()) + " was forgotten",
                     raw_turn::reply_way::deferred);
  });
}

// A call may be large, so they are read one by one.
bool release_limited_calls(raw_turn& turn) {
  stored_calls calls{*turn.context().entries};
  std::string last;
  for (std::size_t count = 0; count < released_at_once_max; ++count) {
    const auto call = calls.first_after(last);
    if (!call) return false;
    const auto& request = *call->request.message;
    leave_limit_of_call(turn, call_options::of(request.properties()), call->ticket);
    fail_forgotten_call(turn, later_caller_of(turn.self(), request, {}));
    calls.erase(call->ticket, call->idempotency_key);
    last = call->ticket;
  }
  return true;
}

bool release_worker_calls(raw_turn& turn) {
  constexpr std::string_view map = "calls";
  std::string last;
  for (std::size_t count = 0; count < released_at_once_max; ++count) {
    const auto next = turn.map_page(map, last, 1);
    if (next.empty()) return false;
    last = next.front().key;
    auto reader = workflows::record_reader(next.front().value);
    const auto call = reader.getRoot<stored_workflow::WorkerCall>();
    if (call.getPermit() != 0) {
      const auto properties = workflows::byte_vector(call.getProperties());
      leave_limit_of_call(turn, properties.empty() ? call_options{} : call_options::of(properties),
                          requests::correlation_for(turn.self(), requests::step_prefix, last + ".permit"));
    }
    // The caller of a cancelled call waits for a confirmation that no attempt is running, which this turn cannot give.
    const auto caller = reply_address::parse(workflows::text_string(call.getCaller()));
    if (caller && !call.getIsCancelled()) fail_forgotten_call(turn, *caller);
    turn.map_erase(map, last);
  }
  return true;
}

}  // namespace

bool release_stored_calls(raw_turn& turn) {
  return turn.context().kind.worker_queue ? release_worker_calls(turn) : release_limited_calls(turn);
}

}  // namespace posthorn

#include "durable/turns/wait_checks.hpp"

#include "base/backoff.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "durable/kinds/actor_command.hpp"
#include "durable/state/actor_entries.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/turns/message_handler.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>
#include <iomanip>
#include <sstream>

namespace posthorn::wait_checks {
namespace {

using step = message::step;

constexpr std::chrono::milliseconds repeat_delay_min{5000}, repeat_delay_max{3'600'000};

envelope_ptr command_for(std::string_view actor, const message& what) {
  std::ostringstream out;
  out.imbue(std::locale::classic());
  out << ' ' << static_cast<unsigned>(what.what) << ' ' << std::quoted(what.wait.peer) << ' '
      << std::quoted(what.wait.correlation) << ' ' << what.wait.since << ' ' << what.round << ' '
      << static_cast<unsigned>(what.state) << ' ' << what.repeat_count;
  return order_text{order_text::verb::continue_check}.as_message(actor, out.str());
}

std::string reminder_of(const open_wait& wait) {
  return "check " + std::to_string(lasting_hash(wait.correlation, lasting_hash(wait.peer)));
}

// This entry stores the round of an open check.
std::string entry_of(const open_wait& wait) {
  return actor_entry::map_tag + std::string{"checks"} + '\0' + reminder_of(wait);
}

actor_entries::value stored_round(std::uint64_t round) {
  const auto digits = std::to_string(round);
  const auto bytes = std::as_bytes(std::span{digits});
  return {bytes.begin(), bytes.end()};
}

void remind(raw_turn& turn, std::string name, std::chrono::milliseconds after, const message& what) {
  const auto& in = turn.context();
  in.sent.writes.timers.push_back(
      {{in.path, std::move(name), in.when.now + after.count(), 0, command_for(in.name, what)}});
}

// Returns false if the peer's kind is missing now. The probe is repeated, so that must not fail the turn.
bool try_send(raw_turn& turn, message what) {
  const auto to = std::exchange(what.wait.peer, turn.self());
  const auto port = turn.context().node.durable->find(to);
  if (!port) return false;
  try {
    turn.send_to({&port, 1}, command_for(to, what));
    return true;
  } catch (const turn_error&) {
    return false;
  }
}

void send_probe(raw_turn& turn, message what) {
  what.what = step::probe;
  try_send(turn, what);
  what.what = step::repeat;
  const auto delay = backoff_delay(repeat_delay_min, std::min(what.repeat_count++, 20U), repeat_delay_max);
  remind(turn, reminder_of(what.wait), delay, what);
}

// A command overtakes the messages that are running, stashed or waiting for a retry. Returns nullopt if there are too
// many of them to tell.
std::optional<bool> has_overtaken(const raw_turn& turn, std::string_view correlation) {
  constexpr std::size_t page_size = 32, pages_max = 128;
  const auto& in = turn.context();
  expects(in.when.box != nullptr, "probes and answers come through the mailbox");
  const mailbox::store_reader read = [&in](const load_request& request) {
    auto loaded = in.writes.load(in.mailbox, request);
    if (!loaded) throw turn_error{loaded.error().text};
    return std::move(*loaded);
  };
  auto from = in.when.box->oldest();
  for (std::size_t count = 0; count < pages_max; ++count) {
    if (in.message.at <= from) return false;
    const auto page = in.when.box->look(from, page_size, read);
    for (const auto& one : page.messages) {
      if (correlation_id_of(one.message->properties()) == correlation) return true;
    }
    from = page.next.value_or(sequence_end);
  }
  return std::nullopt;
}

}  // namespace

std::optional<message> message::in(const envelope& command) {
  std::istringstream body{
      std::string{reinterpret_cast<const char*>(command.body().data()), command.body().size()}};
  body.imbue(std::locale::classic());
  message out;
  unsigned time = 0, which = 0, found = 0;
  body >> time >> which >> std::quoted(out.wait.peer) >> std::quoted(out.wait.correlation) >>
      out.wait.since >> out.round >> found >> out.repeat_count;
  if (!body || which > static_cast<unsigned>(step::repeat) ||
      found > static_cast<unsigned>(request_state::unknown))
    return std::nullopt;
  out.what = static_cast<step>(which);
  out.state = static_cast<request_state>(found);
  return out;
}

// The next page of an earlier check must not replace the reminder of a new one.
void start_later(raw_turn& turn, bool is_torn, const std::string& after) {
  const open_wait page{is_torn ? "all" : "queues", after};
  remind(turn, reminder_of(page), {}, {is_torn ? step::start_all : step::start_queues, page});
}

void probe(raw_turn& turn, const open_wait& wait) {
  const auto round = random_id(turn.context().node);
  turn.context().entries->set(entry_of(wait), stored_round(round));
  send_probe(turn, {step::probe, wait, round});
}

void cancel(raw_turn& turn, const open_wait& wait) {
  auto& entries = *turn.context().entries;
  if (!entries.get(entry_of(wait))) return;
  entries.set(entry_of(wait), std::nullopt);
  turn.cancel_reminder(reminder_of(wait));
}

void answer_probe(raw_turn& turn, const wait_checker* checker, const message& probe) {
  auto state = checker != nullptr ? checker->find(turn, probe.wait) : request_state::unknown;
  if (state != request_state::present) {
    const auto is_in_mailbox = has_overtaken(turn, probe.wait.correlation);
    if (!is_in_mailbox) return;
    if (*is_in_mailbox) state = request_state::present;
  }
  try_send(turn, {step::answer, probe.wait, probe.round, state});
}

void take(raw_turn& turn, const wait_checker& checker, const message& next) {
  expects(next.what != step::probe, "a probe needs no turn of its own");
  if (next.what == step::start_queues || next.what == step::start_all) {
    const bool is_torn = next.what == step::start_all;
    if (const auto after = checker.start(turn, is_torn, next.wait.correlation); !after.empty())
      start_later(turn, is_torn, after);
    return;
  }
  if (turn.context().entries->get(entry_of(next.wait)) != stored_round(next.round)) return;
  if (next.what == step::repeat) return send_probe(turn, next);
  // The reply may be in this mailbox. A later probe decides then.
  if (next.state != request_state::present && has_overtaken(turn, next.wait.correlation).value_or(true))
    return;
  cancel(turn, next.wait);
  checker.on_answer(turn, next.wait, next.state);
}

void try_release(raw_turn& turn, const std::function<void()>& release) {
  try {
    release();
  } catch (const std::exception& e) {
    if (auto& node = turn.context().node; node.deaths.take(node.now()))
      node.log(log_severity::warning,
               "others may still wait for the forgotten actor " + in_quotes(turn.self()) + ": " + e.what());
  }
}

}  // namespace posthorn::wait_checks

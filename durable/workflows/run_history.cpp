#include "durable/workflows/run_history.hpp"

#include "base/time_span.hpp"
#include "broker/node_context.hpp"
#include "durable/encoding/flat_records.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/state/actor_entries.hpp"
#include "durable/workflow.capnp.h"
#include "durable/workflows/execution.hpp"
#include "durable/workflows/step_keys.hpp"
#include "durable/workflows/step_states.hpp"

#include <capnp/serialize-packed.h>

#include <algorithm>
#include <array>

namespace posthorn::workflows {

namespace {

namespace stored = stored_workflow;

constexpr std::string_view history_map = "history", first_map = "first", unanswered_map = "unanswered",
                           undo_map = "undo", attempt_map = "attempts";
// Each turn writes the tail again, so it is short. A run of a few small steps never needs a chunk.
constexpr std::size_t tail_size_max = 1024;

// Keys of one length sort by their numbers.
std::string numbered_key(std::uint64_t number) { return type_text(number).substr(2); }

value_ptr value_from(std::uint64_t type, capnp::Data::Reader body, capnp::Text::Reader json_type,
                     capnp::Text::Reader sender) {
  return std::make_shared<const value>(
      value{type, byte_vector(body), text_string(json_type), text_string(sender)});
}

value_ptr value_from(stored::Value::Reader in) {
  return value_from(in.getType(), in.getBody(), in.getJsonType(), in.getSender());
}

void encode_served(stored::Served::Builder out, const step_spec& spec, const value_ptr& carried) {
  if (carried) out.setJsonType(carried->json_type);
  out.setFunctionStep(spec.function_step);
  out.setUndoes(spec.undoes);
  out.setHasUndo(spec.has_undo);
  out.setAttempts(spec.policy.attempts);
  out.setRetryMin(spec.policy.retry_min);
  out.setRetryMax(spec.policy.retry_max);
  out.setTimeout(spec.policy.timeout);
}

void decode_served(stored::Served::Reader in, step_spec& spec) {
  spec.function_step = in.getFunctionStep();
  spec.undoes = in.getUndoes();
  spec.has_undo = in.getHasUndo();
  spec.policy = {in.getAttempts(), in.getRetryMin(), in.getRetryMax(), in.getTimeout()};
}

void encode_options(stored::Options::Builder out, const step_spec& spec) {
  out.setAttempts(spec.options.attempts);
  out.setRetryMin(spec.options.retry_min);
  out.setRetryMax(spec.options.retry_max);
  out.setTimeout(spec.options.timeout);
  out.setHeartbeatTimeout(spec.options.heartbeat_timeout);
  out.setLimit(spec.options.limit);
  out.setLimitKey(spec.options.limit_key);
  if (spec.reuse) out.setReuse(static_cast<std::uint8_t>(*spec.reuse));
  out.setUntil(spec.until);
  out.setAnswers(spec.answers);
  out.setRefusal(spec.refusal);
  out.setUndoneAt(spec.undone_at.value_or(-1));
  out.setDelay(spec.delay);
  out.setIsDetached(spec.is_detached);
}

void decode_options(stored::Options::Reader in, step_spec& spec) {
  spec.options = {in.getAttempts(),
                  in.getRetryMin(),
                  in.getRetryMax(),
                  in.getTimeout(),
                  in.getHeartbeatTimeout(),
                  text_string(in.getLimit()),
                  text_string(in.getLimitKey())};
  if (in.getReuse() != 0) spec.reuse = static_cast<id_reuse>(in.getReuse());
  spec.until = in.getUntil();
  spec.answers = in.getAnswers();
  spec.refusal = text_string(in.getRefusal());
  if (in.getUndoneAt() >= 0) spec.undone_at = in.getUndoneAt();
  spec.delay = in.getDelay();
  spec.is_detached = in.getIsDetached();
}

void encode_controls(stored::Run::Builder out, const run_record& run) {
  out.setUpdateCount(run.update_count);
  out.setUnansweredCount(run.unanswered_count);
  out.setCleanup(static_cast<std::uint8_t>(run.cleanup));
  out.setContinuations(run.continuations);
  out.setParentContinuations(run.parent_continuations);
  out.setResets(run.resets);
  out.setBeginsAt(run.begins_at);
  out.setIsUnheard(run.is_unheard);
  if (!run.traceparent.empty()) out.setTraceparent(run.traceparent);
  if (!run.tracestate.empty()) out.setTracestate(run.tracestate);
  out.setResetStep(run.reset_step);
  if (!run.reset_token.empty()) out.setResetToken(run.reset_token);
  if (run.attributes.empty()) return;
  auto list = out.initAttributes(static_cast<unsigned>(run.attributes.size()));
  for (unsigned n = 0; const auto& [name, text] : run.attributes) {
    list[n].setName(name);
    list[n++].setValue(text);
  }
}

void decode_controls(stored::Run::Reader in, run_record& run) {
  run.update_count = in.getUpdateCount();
  run.unanswered_count = in.getUnansweredCount();
  run.cleanup = static_cast<run_cleanup>(in.getCleanup());
  run.continuations = in.getContinuations();
  run.parent_continuations = in.getParentContinuations();
  run.resets = in.getResets();
  run.begins_at = in.getBeginsAt();
  run.is_unheard = in.getIsUnheard();
  run.traceparent = text_string(in.getTraceparent());
  run.tracestate = text_string(in.getTracestate());
  run.reset_step = in.getResetStep();
  run.reset_token = text_string(in.getResetToken());
  for (const auto one : in.getAttributes())
    run.attributes.emplace(text_string(one.getName()), text_string(one.getValue()));
}

void encode_senders(stored::Run::Builder out, const run_record& run) {
  if (!run.starter.empty()) out.setStarter(run.starter);
  if (run.joiners.empty()) return;
  auto list = out.initJoiners(static_cast<unsigned>(run.joiners.size()));
  for (unsigned n = 0; n < list.size(); ++n) list.set(n, run.joiners[n]);
}

void put_value(raw_turn& turn, std::string_view map, std::string_view key, std::uint64_t type,
               std::span<const std::byte> body, const std::string& json_type = {},
               const std::string& caller = {}, const std::string& sender = {}, std::int64_t stored_at = 0) {
  const auto flat = flat_record<stored::Value>(body.size(), [&](stored::Value::Builder out) {
    out.setType(type);
    out.setStoredAt(stored_at);
    if (!caller.empty()) out.setCaller(caller);
    if (!sender.empty()) out.setSender(sender);
    if (!json_type.empty()) out.setJsonType(json_type);
    out.setBody(data_reader(body));
  });
  turn.map_put(map, key, {type_text(capnp::typeId<stored::Value>()), flat});
}

kept_message read_kept(const std::vector<std::byte>& flat) {
  auto reader = record_reader(flat);
  const auto root = reader.getRoot<stored::Value>();
  return {value_from(root), text_string(root.getCaller()), root.getStoredAt()};
}

value_ptr read_value(const std::vector<std::byte>& flat) { return read_kept(flat).content; }

std::vector<std::byte> encode_entry(const history_entry& entry) {
  const bool is_end = entry.what >= history_entry::event::ended;
  const auto& carried = is_end ? entry.outcome.result : entry.spec.input;
  return flat_record<stored::Entry>(carried ? carried->body.size() : 0, [&](stored::Entry::Builder out) {
    out.setWhat(static_cast<std::uint8_t>(entry.what));
    out.setStep(entry.step);
    out.setAt(entry.at);
    if (carried) {
      out.setValueType(carried->type);
      out.setValue(data_reader(carried->body));
      if (is_end && !carried->sender.empty()) out.setReceiver(carried->sender);
    }
    if (const auto& text = is_end ? entry.outcome.reason : entry.spec.routing_key; !text.empty())
      out.setText(text);
    if ((carried && !carried->json_type.empty()) ||
        (!is_end && (entry.spec.is_function() || entry.spec.has_undo || entry.spec.undoes != 0)))
      encode_served(out.initServed(), entry.spec, carried);
    out.setIsRefusal(entry.outcome.is_refusal);
    out.setIsRepeat(is_end ? entry.outcome.is_repeat : entry.spec.is_repeat);
    out.setIsHandled(entry.outcome.is_handled);
    out.setIsException(entry.outcome.is_exception);
    out.setIsClosing(entry.is_closing);
    out.setResumesLosers(entry.resumes_losers);
    out.setIsUnfinished(entry.is_unfinished);
    out.setIsHeld(entry.is_held);
    if (entry.what == history_entry::event::late) out.setCallId(entry.spec.call_id);
    out.setDate(is_end ? entry.since : entry.spec.due);
    if (!entry.note.empty()) out.setNote(entry.note);
    if (is_end) return out.setEnd(static_cast<std::uint8_t>(entry.outcome.end));
    out.setKind(static_cast<std::uint8_t>(entry.spec.kind));
    out.setResultType(entry.spec.result_type);
    out.setLimit(entry.spec.limit.count());
    out.setCallId(entry.spec.call_id);
    out.setDueOnClock(entry.spec.due_on_clock);
    out.setDigest(entry.spec.digest);
    out.setRelease(entry.spec.release);
    out.setRevision(entry.spec.revision);
    out.setRank(entry.spec.rank);
    out.setRules(entry.spec.rules);
    out.setUnwinds(entry.spec.unwinds);
    out.setIsUndoneEarly(entry.spec.is_undone_early);
    if (entry.spec.has_options()) encode_options(out.initOptions(), entry.spec);
    if (!entry.spec.receiver.empty()) out.setReceiver(entry.spec.receiver);
    if (!entry.spec.name.empty()) out.setName(entry.spec.name);
  });
}

void decode_entries(const std::vector<std::byte>& bytes, std::vector<history_entry>& to) {
  for (auto words = words_in(bytes); words.size() != 0;) {
    capnp::FlatArrayMessageReader reader{words, record_options()};
    const auto in = reader.getRoot<stored::Entry>();
    auto& entry = to.emplace_back();
    entry.what = static_cast<history_entry::event>(in.getWhat());
    entry.step = in.getStep();
    entry.at = in.getAt();
    const bool is_end = entry.what >= history_entry::event::ended;
    const auto sender = is_end ? in.getReceiver() : capnp::Text::Reader{};
    auto carried = in.hasValue()
                       ? value_from(in.getValueType(), in.getValue(), in.getServed().getJsonType(), sender)
                       : nullptr;
    entry.is_closing = in.getIsClosing();
    entry.resumes_losers = in.getResumesLosers();
    entry.is_unfinished = in.getIsUnfinished();
    if (in.hasNote()) entry.note = text_string(in.getNote());
    if (is_end) {
      entry.since = in.getDate();
      entry.is_held = in.getIsHeld();
      entry.spec.call_id = in.getCallId();
      entry.outcome = {static_cast<step_end>(in.getEnd()),
                       std::move(carried),
                       text_string(in.getText()),
                       in.getIsRefusal(),
                       in.getIsRepeat(),
                       in.getIsHandled(),
                       in.getIsException()};
    } else {
      entry.spec = {static_cast<step_kind>(in.getKind()),
                    text_string(in.getName()),
                    std::move(carried),
                    in.getResultType(),
                    time_span{std::chrono::milliseconds{in.getLimit()}}.value(),
                    text_string(in.getText()),
                    in.getCallId(),
                    entry.at,
                    text_string(in.getReceiver())};
      entry.spec.is_repeat = in.getIsRepeat();
      entry.spec.due = in.getDate();
      entry.spec.due_on_clock = in.getDueOnClock();
      entry.spec.digest = in.getDigest();
      entry.spec.release = in.getRelease();
      entry.spec.revision = in.getRevision();
      entry.spec.rank = in.getRank();
      entry.spec.rules = in.getRules();
      entry.spec.unwinds = in.getUnwinds();
      entry.spec.is_undone_early = in.getIsUndoneEarly();
      if (in.hasServed()) decode_served(in.getServed(), entry.spec);
      if (in.hasOptions()) decode_options(in.getOptions(), entry.spec);
    }
    words = kj::arrayPtr(reader.getEnd(), words.end());
  }
}

void apply_notes(std::vector<history_entry>& entries) {
  using event = history_entry::event;
  std::map<std::uint32_t, std::string> notes;
  for (auto& entry : entries) {
    if (entry.what == event::noted) notes[entry.step] = std::move(entry.note);
  }
  if (notes.empty()) return;
  std::erase_if(entries, [](const auto& entry) { return entry.what == event::noted; });
  for (auto& entry : entries) {
    if (entry.what != event::begun && (!entry.is_delivery() || entry.step == 0)) continue;
    if (const auto found = notes.find(entry.step); found != notes.end())
      entry.note = std::move(found->second);
  }
}

// Most bytes of an entry are zero, so packing more than halves it.
void append_packed(std::span<const std::byte> entry, std::vector<std::byte>& to) {
  expects(entry.size() <= tail_size_max, "a large entry goes into a chunk");
  std::array<kj::byte, 2 * tail_size_max> buffer;
  kj::ArrayOutputStream out{kj::arrayPtr(buffer.data(), buffer.size())};
  capnp::_::PackedOutputStream{out}.write(entry.data(), entry.size());
  const auto packed = std::as_bytes(std::span{buffer}).first(out.getArray().size());
  to.insert(to.end(), packed.begin(), packed.end());
}

std::vector<std::byte> flat_tail(const run_record& run) {
  if (run.unpacked_tail_size == 0) return run.tail;
  std::vector<std::byte> out(run.unpacked_tail_size);
  kj::ArrayInputStream packed{data_reader(run.tail)};
  capnp::_::PackedInputStream{packed}.read(out.data(), out.size());
  return out;
}

history_entry entry_in(const std::vector<std::byte>& map_value) {
  std::vector<history_entry> entries;
  decode_entries(read_value(map_value)->body, entries);
  return std::move(entries.at(0));
}

}  // namespace

std::string_view to_string(run_state state) noexcept {
  constexpr std::array<std::string_view, 7> names{"none",   "running",   "compensating", "completed",
                                                  "failed", "cancelled", "terminated"};
  const auto index = static_cast<std::size_t>(state);
  return index < names.size() ? names[index] : "unknown";
}

// The state of an actor is a vector, and so aligned.
run_state state_in(std::span<const std::byte> stored_record) {
  if (stored_record.empty()) return run_state::none;
  return static_cast<run_state>(record_reader(stored_record).getRoot<stored::Run>().getState());
}

bool has_failed_compensation(std::span<const std::byte> stored_record) {
  if (stored_record.empty()) return false;
  auto reader = record_reader(stored_record);
  const auto in = reader.getRoot<stored::Run>();
  return in.getHasFailedCompensation() || in.getIsUndoStuck();
}

run_record record_in(std::span<const std::byte> stored_record) {
  run_record record;
  if (stored_record.empty()) return record;
  auto reader = record_reader(stored_record);
  const auto in = reader.getRoot<stored::Run>();
  record.state = static_cast<run_state>(in.getState());
  record.nonce = in.getNonce();
  record.started_at = in.getStartedAt();
  record.ended_at = in.getEndedAt();
  for (const auto caller : in.getCallers()) record.callers.push_back(text_string(caller));
  if (in.hasResult()) record.result = value_from(in.getResult());
  if (in.hasProgress()) record.progress = value_from(in.getProgress());
  record.failure = text_string(in.getFailure());
  record.is_cancelled = in.getIsCancelled();
  record.retries = in.getRetries();
  record.chunk_count = in.getChunkCount();
  record.entry_count = in.getEntryCount();
  record.history_size = in.getHistorySize();
  record.tail = byte_vector(in.getTail());
  record.unpacked_tail_size = in.getUnpackedTailSize();
  record.step_count = in.getStepCount();
  record.signal_count = in.getSignalCount();
  record.last_signal = in.getLastSignal();
  record.undo_count = in.getUndoCount();
  record.unsent_count = in.getUnsentCount();
  record.closing_count = in.getClosingCount();
  record.has_failed_compensation = in.getHasFailedCompensation();
  record.warning = text_string(in.getWarning());
  record.restart = static_cast<run_restart>(in.getRestart());
  if (in.hasNextInput()) record.next_input = value_from(in.getNextInput());
  record.parent = text_string(in.getParent());
  record.undone_at = in.getUndoneAt();
  record.parent_undone_at = in.getParentUndoneAt();
  record.retried_at = in.getRetriedAt();
  record.release = text_string(in.getRelease());
  record.starter = text_string(in.getStarter());
  for (const auto step : in.getLostSteps()) record.lost_steps.push_back(step);
  for (const auto sender : in.getJoiners()) record.joiners.push_back(text_string(sender));
  record.key_state = in.getKeyState();
  record.last_since = in.getLastSince();
  record.had_unknown_outcome = in.getHadUnknownOutcome();
  record.undoing_count = in.getUndoingCount();
  record.is_finishing = in.getIsFinishing();
  record.is_undo_stuck = in.getIsUndoStuck();
  decode_controls(in, record);
  return record;
}

std::optional<history_entry> step_set::find(std::uint32_t step) const {
  const auto found = empty() ? std::nullopt : turn_.map_get(map_, numbered_key(step));
  return found ? std::optional{entry_in(*found)} : std::nullopt;
}

std::optional<history_entry> step_set::first_after(std::uint32_t step) const {
  if (empty()) return std::nullopt;
  const auto page = turn_.map_page(map_, numbered_key(step), 1);
  return page.empty() ? std::nullopt : std::optional{entry_in(page.front().value)};
}

void step_set::add(const history_entry& entry) {
  expects(entry.what == history_entry::event::started && !find(entry.step),
          "a set has the start of a step once");
  put_value(turn_, map_, numbered_key(entry.step), 0, encode_entry(entry));
  ++count_;
}

bool step_set::erase(std::uint32_t step) {
  if (!find(step)) return false;
  turn_.map_erase(map_, numbered_key(step));
  --count_;
  return true;
}

void step_set::clear() {
  if (std::exchange(count_, 0) != 0) turn_.map_clear(map_);
}

// A key is the type, followed by the place in the order of both inboxes.
bool kept_message::precedes(const kept_message& other) const noexcept {
  constexpr std::size_t type_size = 16;
  return std::string_view{key}.substr(type_size) < std::string_view{other.key}.substr(type_size);
}

void run_inbox::push_back(const value& content, const std::string& caller, const std::string& sender,
                          std::int64_t stored_at) {
  put_value(turn_, map_, numbered_key(content.type) + numbered_key(++last_), content.type, content.body,
            content.json_type, caller, sender, stored_at);
  ++count_;
}

// These keys sort before those of `push_back`, and the newest comes first.
void run_inbox::push_front(const value& content, const std::string& caller) {
  put_value(turn_, map_, numbered_key(content.type) + numbered_key(0) + numbered_key(UINT64_MAX - ++last_),
            content.type, content.body, content.json_type, caller, content.sender);
  ++count_;
  taken_.clear();
}

kept_message run_inbox::first_of(std::uint64_t type) const {
  if (count_ == 0) return {};
  const auto prefix = numbered_key(type);
  const auto last = taken_.find(type);
  auto first = turn_.map_page(map_, last == taken_.end() ? prefix : last->second, 1);
  if (first.empty() || !first.front().key.starts_with(prefix)) return {};
  auto out = read_kept(first.front().value);
  out.key = std::move(first.front().key);
  return out;
}

void run_inbox::take(const kept_message& first) {
  taken_[first.content->type] = first.key;
  erase(first.key);
}

// It reads one message at a time, because each may be large.
void run_inbox::each(std::size_t count_max,
                     const std::function<void(const std::string& key, const kept_message&)>& visit) const {
  std::string last;
  for (auto left = std::min<std::size_t>(count_, count_max); left != 0; --left) {
    const auto page = turn_.map_page(map_, last, 1);
    if (page.empty()) return;
    last = page.front().key;
    visit(last, read_kept(page.front().value));
  }
}

void run_inbox::erase(const std::string& key) {
  turn_.map_erase(map_, key);
  --count_;
}

void run_inbox::clear() {
  if (std::exchange(count_, 0) != 0) turn_.map_clear(map_);
}

run_history::run_history(raw_turn& turn)
    : record{record_in(turn.state_bytes())},
      unsent{turn, "unsent", record.unsent_count},
      closing{turn, "closing", record.closing_count},
      undoing{turn, "undoing", record.undoing_count},
      signals{turn, "signals", record.signal_count, record.last_signal},
      updates{turn, "updates", record.update_count, record.last_signal},
      turn_{turn} {}

void run_history::save() {
  const auto set_value = [](stored::Value::Builder out, const value& from) {
    out.setType(from.type);
    if (!from.json_type.empty()) out.setJsonType(from.json_type);
    out.setBody(data_reader(from.body));
  };
  turn_.set_state_bytes(flat_record<stored::Run>(record.tail.size(), [&](stored::Run::Builder out) {
    out.setState(static_cast<stored::Run::State>(record.state));
    out.setNonce(record.nonce);
    out.setStartedAt(record.started_at);
    out.setEndedAt(record.ended_at);
    auto callers = out.initCallers(static_cast<unsigned>(record.callers.size()));
    for (unsigned n = 0; n < callers.size(); ++n) callers.set(n, record.callers[n]);
    if (record.result) set_value(out.initResult(), *record.result);
    if (record.progress) set_value(out.initProgress(), *record.progress);
    if (!record.failure.empty()) out.setFailure(record.failure);
    out.setIsCancelled(record.is_cancelled);
    out.setRetries(record.retries);
    out.setChunkCount(record.chunk_count);
    out.setEntryCount(record.entry_count);
    out.setHistorySize(record.history_size);
    out.setTail(data_reader(record.tail));
    out.setUnpackedTailSize(record.unpacked_tail_size);
    out.setStepCount(record.step_count);
    out.setSignalCount(record.signal_count);
    out.setLastSignal(record.last_signal);
    out.setUndoCount(record.undo_count);
    out.setUnsentCount(record.unsent_count);
    out.setClosingCount(record.closing_count);
    out.setHasFailedCompensation(record.has_failed_compensation);
    if (const auto& lost = record.lost_steps; !lost.empty())
      out.setLostSteps(kj::arrayPtr(lost.data(), lost.size()));
    if (!record.warning.empty()) out.setWarning(record.warning);
    out.setRestart(static_cast<std::uint8_t>(record.restart));
    if (record.next_input) set_value(out.initNextInput(), *record.next_input);
    if (!record.parent.empty()) out.setParent(record.parent);
    out.setUndoneAt(record.undone_at);
    out.setParentUndoneAt(record.parent_undone_at);
    out.setRetriedAt(record.retried_at);
    if (!record.release.empty()) out.setRelease(record.release);
    out.setKeyState(record.key_state);
    out.setLastSince(record.last_since);
    out.setHadUnknownOutcome(record.had_unknown_outcome);
    out.setUndoingCount(record.undoing_count);
    out.setIsFinishing(record.is_finishing);
    out.setIsUndoStuck(record.is_undo_stuck);
    encode_controls(out, record);
    encode_senders(out, record);
  }));
}

std::vector<history_entry> run_history::read() const {
  std::vector<history_entry> out;
  out.reserve(record.entry_count);
  if (record.chunk_count != 0) {
    for (const auto& chunk : turn_.map_page(history_map, {}, record.chunk_count))
      decode_entries(read_value(chunk.value)->body, out);
  }
  decode_entries(flat_tail(record), out);
  if (out.size() != record.entry_count)
    throw turn_error{"the history of '" + turn_.self() + "' is incomplete"};
  apply_notes(out);
  return out;
}

std::optional<step_spec> run_history::last_step_if_open() const {
  using event = history_entry::event;
  std::vector<history_entry> entries;
  decode_entries(flat_tail(record), entries);
  for (auto chunks = record.chunk_count;;) {
    for (; !entries.empty(); entries.pop_back()) {
      auto& last = entries.back();
      if (last.step != record.step_count || last.what > event::ended) continue;
      if (last.what != event::started || !has_outcome(last.spec.kind)) return std::nullopt;
      return std::move(last.spec);
    }
    const auto chunk = chunks == 0 ? std::nullopt : turn_.map_get(history_map, numbered_key(--chunks));
    if (!chunk) throw turn_error{"the history of '" + turn_.self() + "' is incomplete"};
    decode_entries(read_value(*chunk)->body, entries);
  }
}

void run_history::append(const history_entry& entry) {
  const auto bytes = encode_entry(entry);
  record.history_size += bytes.size();
  // A run that is too large can still be cancelled.
  if (record.history_size > size_max && record.state == run_state::running &&
      entry.what != history_entry::event::late) {
    throw run_stopped{"the run '" + turn_.self() + "' has stopped: its history exceeds " +
                      std::to_string(size_max >> 20U) + " MiB: use continue_as_new, or smaller messages"};
  }
  ++record.entry_count;
  record.key_state = key_state_after(record, entry);
  if (entry.what == history_entry::event::begun || entry.is_delivery())
    record.last_since = entry.since != 0 ? entry.since : entry.at;
  std::erase(record.lost_steps, entry.step);
  if (entry.what == history_entry::event::started) record.step_count = entry.step;
  if (record.tail.size() + bytes.size() > tail_size_max) {
    auto chunk = flat_tail(record);
    chunk.insert(chunk.end(), bytes.begin(), bytes.end());
    put_value(turn_, history_map, numbered_key(record.chunk_count++), 0, chunk);
    record.tail.clear();
    record.unpacked_tail_size = 0;
  } else if (record.tail.empty() || record.unpacked_tail_size != 0) {
    append_packed(bytes, record.tail);
    record.unpacked_tail_size += static_cast<std::uint32_t>(bytes.size());
  } else {
    record.tail.insert(record.tail.end(), bytes.begin(), bytes.end());
  }
}

void run_history::clear() {
  expects(undoing.empty(), "no early undo is lost with its history");
  record.is_undo_stuck = false;
  if (record.chunk_count != 0) turn_.map_clear(history_map);
  // A run in the node has no release.
  if (!record.release.empty() || record.step_count != 0) turn_.map_clear(attempt_map);
  record.chunk_count = record.entry_count = record.step_count = record.unpacked_tail_size = 0;
  record.history_size = record.key_state = 0;
  record.last_since = 0;
  record.lost_steps.clear();
  record.tail.clear();
}

value_ptr run_history::first_input() const {
  if (const auto kept = record.continuations == 0 ? std::nullopt : turn_.map_get(first_map, numbered_key(0)))
    return read_value(*kept);
  if (record.chunk_count != 0) return entry_in(turn_.map_page(history_map, {}, 1).at(0).value).spec.input;
  return read().at(0).spec.input;
}

bool run_history::has_continued() const {
  return record.continuations != 0 && turn_.map_get(first_map, numbered_key(0));
}

void run_history::keep_first_input() {
  if (turn_.map_get(first_map, numbered_key(0))) return;
  const auto input = first_input();
  put_value(turn_, first_map, numbered_key(0), input->type, input->body, input->json_type);
}

void run_history::forget_first_input() {
  if (record.continuations != 0) turn_.map_clear(first_map);
}

void run_history::keep_caller(std::uint32_t step, const std::string& caller) {
  if (caller.empty()) return;
  put_value(turn_, unanswered_map, numbered_key(step), 0, {}, {}, caller);
  ++record.unanswered_count;
}

std::string run_history::take_caller(std::uint32_t step) {
  const auto found =
      record.unanswered_count == 0 ? std::nullopt : turn_.map_get(unanswered_map, numbered_key(step));
  if (!found) return {};
  turn_.map_erase(unanswered_map, numbered_key(step));
  --record.unanswered_count;
  return read_kept(*found).caller;
}

std::vector<std::string> run_history::take_callers() {
  std::vector<std::string> out;
  if (record.unanswered_count == 0) return out;
  for (const auto& one : turn_.map_page(unanswered_map, {}, std::exchange(record.unanswered_count, 0)))
    out.push_back(read_kept(one.value).caller);
  turn_.map_clear(unanswered_map);
  return out;
}

void run_history::clear_undo() {
  if (std::exchange(record.undo_count, 0) != 0) turn_.map_clear(undo_map);
}

bool run_history::has_undo_of(std::uint32_t step) const {
  return record.undo_count != 0 &&
         std::ranges::any_of(turn_.map_page(undo_map, {}, record.undo_count),
                             [step](const auto& one) { return entry_in(one.value).spec.undoes == step; });
}

calls::record attempts_of(const actor_entries& entries, std::uint32_t step) {
  const auto found = entries.get(raw_turn::map_key(attempt_map, numbered_key(step)));
  if (!found) return {};
  auto reader = record_reader(*found);
  const auto in = reader.getRoot<stored::Attempts>();
  return {.failed = in.getFailed(),
          .lost = in.getLost(),
          .overdue = in.getHasOverdue() ? 1U : 0U,
          .stop_by = in.getStopBy(),
          .may_have_effect = true,
          .crashes = in.getCrashes(),
          .suspicion = in.getSuspicion(),
          .failed_trials = in.getFailedTrials(),
          .trial = in.getTrial()};
}

void run_history::set_attempts(std::uint32_t step, const calls::record& attempts) {
  const auto flat = flat_record<stored::Attempts>(0, [&](stored::Attempts::Builder out) {
    out.setFailed(attempts.failed);
    out.setLost(attempts.lost);
    out.setStopBy(attempts.stop_by);
    out.setHasOverdue(attempts.overdue != 0);
    out.setCrashes(attempts.crashes);
    out.setSuspicion(attempts.suspicion);
    out.setFailedTrials(attempts.failed_trials);
    out.setTrial(attempts.trial);
  });
  turn_.map_put(attempt_map, numbered_key(step), {type_text(capnp::typeId<stored::Attempts>()), flat});
}

void run_history::push_undo(const step_spec& spec) {
  put_value(turn_, undo_map, numbered_key(record.undo_count++), 0,
            encode_entry({history_entry::event::started, 0, 0, spec}));
}

std::optional<step_spec> run_history::pop_undo() {
  if (record.undo_count == 0) return std::nullopt;
  const auto key = numbered_key(--record.undo_count);
  const auto found = turn_.map_get(undo_map, key);
  if (!found) throw turn_error{"a compensation of '" + turn_.self() + "' is missing"};
  turn_.map_erase(undo_map, key);
  return entry_in(*found).spec;
}

std::string last_step_in_words(const run_history& history) {
  if (history.record.step_count == 0) return ", before its first step";
  const auto entries = history.read();
  const auto& last = *states_of(entries).back().start;
  return ", after step " + std::to_string(last.step) + " (" + step_in_words(last.spec) + ")";
}

}  // namespace posthorn::workflows

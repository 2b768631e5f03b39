#include "persist/replicas/group_change.hpp"

#include "persist/group_change.capnp.h"
#include "persist/lmdb/keys.hpp"
#include "persist/replicas/decoded_change.hpp"
#include "persist/store/recent_actors.hpp"
#include "persist/tables/trash_table.hpp"

#include <capnp/message.h>
#include <capnp/serialize.h>
#include <kj/io.h>

#include <algorithm>

namespace posthorn {

namespace {

template <class Octets>
capnp::Data::Reader wire_data(const Octets& octets) noexcept {
  return {reinterpret_cast<const kj::byte*>(octets.data()), octets.size()};
}

template <class List>
unsigned wire_count(const List& list) noexcept {
  return static_cast<unsigned>(list.size());
}

void encode_state(wire::GroupChange::State::Builder to, const state_write& write) {
  const auto& now = write.now;
  to.setPath(wire_data(now.path));
  to.setMailbox(now.mailbox.value);
  to.setUsed(now.used.value);
  to.setSchemaVersion(now.schema_version);
  to.setTurn(now.turn);
  if (!now.state.empty()) to.setState(wire_data(now.state));
  to.setLastEvent(now.last_event);
  to.setType(now.type);
  to.setForget(write.forget);
  to.setLife(static_cast<std::uint8_t>(now.life));
  auto questions = to.initQuestions(wire_count(now.questions));
  for (unsigned i = 0; i < questions.size(); ++i) questions.set(i, wire_data(now.questions[i]));
}

void encode_actors(wire::GroupChange::Writes::Builder to, const atomic_writes& with) {
  for (std::size_t i = 0; auto state : to.initStates(wire_count(with.states)))
    encode_state(state, with.states[i++]);
  for (std::size_t i = 0; auto timer : to.initTimers(wire_count(with.timers))) {
    const auto& [from, cancel] = with.timers[i++];
    timer.setPath(wire_data(from.path));
    timer.setName(wire_data(from.name));
    timer.setDue(from.due);
    timer.setPeriod(from.period);
    timer.setCancel(cancel);
    if (from.message && !cancel) timer.setMessage(wire_data(from.message->bytes()));
  }
  for (std::size_t i = 0; auto event : to.initEvents(wire_count(with.events))) {
    const auto& from = with.events[i++];
    event.setPath(wire_data(from.path));
    event.setNumber(from.number);
    if (!from.bytes.empty()) event.setContent(wire_data(from.bytes));
  }
  for (std::size_t i = 0; auto event : to.initPruned(wire_count(with.prune_events))) {
    const auto& [path, last] = with.prune_events[i++];
    event.setPath(wire_data(path));
    event.setNumber(last);
  }
  if (with.entries.empty()) return;
  for (std::size_t i = 0; auto entry : to.initEntries(wire_count(with.entries))) {
    const auto& from = with.entries[i++];
    entry.setPath(wire_data(from.path));
    entry.setKey(wire_data(from.entry.key));
    if (!from.entry.value.empty()) entry.setValue(wire_data(from.entry.value));
    entry.setAction(static_cast<std::uint8_t>(from.what));
  }
}

void encode_writes(wire::GroupChange::Writes::Builder to, const atomic_writes& with) {
  encode_actors(to, with);
  for (std::size_t i = 0; auto use : to.initUses(wire_count(with.uses))) {
    const auto& from = with.uses[i++];
    use.setPath(wire_data(from.path));
    use.setMailbox(from.mailbox.value);
    use.setUsed(from.used.value);
  }
  for (std::size_t i = 0; auto part : to.initBinned(wire_count(with.binned))) {
    const auto& from = with.binned[i++];
    part.setMailbox(from.mailbox.value);
    part.setId(from.id.value);
    part.setContent(wire_data(encode_bin_part(from)));
  }
  auto unbinned = to.initUnbinned(wire_count(with.unbinned));
  for (unsigned i = 0; i < unbinned.size(); ++i) unbinned.set(i, with.unbinned[i].value);
  for (std::size_t i = 0; auto note : to.initRecords(wire_count(with.records))) {
    const auto& from = with.records[i++];
    note.setMailbox(from.of.value);
    note.setKey(wire_data(from.key));
    note.setValue(wire_data(from.value));
  }
}

// A mailbox that stops also says which messages were never delivered. That ends with the next leader's first delivery, so only
// its counts are kept.
void encode_counts(wire::GroupChange::Batch::Builder to, const journal_batch& batch) {
  auto all = batch.counts;
  if (batch.deliveries)
    all.insert(all.end(), batch.deliveries->returned.begin(), batch.deliveries->returned.end());
  for (std::size_t i = 0; auto count : to.initCounts(wire_count(all))) {
    const auto& from = all[i++];
    count.setAt(from.at.value);
    count.setAttempts(from.attempts);
    count.setReturns(from.returns);
    count.setOut(from.out);
    if (!from.change.annotations.empty()) count.setAnnotations(wire_data(from.change.annotations));
    count.setDue(from.change.due);
  }
}

void encode_log(wire::GroupChange::Log::Builder to, const kafka::log_write& log,
                std::vector<std::string_view>& bodies) {
  to.setPartition(log.partition.value);
  for (std::size_t i = 0; auto append : to.initAppends(wire_count(log.appends))) {
    const auto& [segment, position, batch] = log.appends[i++];
    append.setBase(segment.base);
    append.setGeneration(segment.generation);
    append.setPosition(position);
    append.setOffset(batch.offset);
    append.setNextOffset(batch.next_offset);
    append.setArrivedAt(batch.arrived_at);
    append.setTimestampMax(batch.timestamp_max);
    append.setEpoch(batch.epoch);
    append.setIsFromNode(batch.is_from_node);
    append.setSize(wire_count(bodies.emplace_back(as_text(batch.bytes->body()))));
  }
  for (std::size_t i = 0; auto segment : to.initDropped(wire_count(log.dropped))) {
    const auto name = log.dropped[i++];
    segment.setBase(name.base);
    segment.setGeneration(name.generation);
  }
}

void encode_batch(wire::GroupChange::Batch::Builder to, const mailbox_write& write,
                  std::vector<std::string_view>& envelopes) {
  to.setMailbox(write.mailbox.value);
  std::span<const journal_append> appends;
  std::span<const transfer> transfers;
  if (write.batch != nullptr) {
    if (!write.without_appends) appends = write.batch->appends;
    for (std::size_t i = 0; auto range : to.initErasures(wire_count(write.batch->erasures))) {
      const auto& from = write.batch->erasures[i++];
      range.setFirst(from.first.value);
      range.setLast(from.last.value);
    }
    encode_counts(to, *write.batch);
  }
  if (write.with != nullptr) {
    transfers = write.with->transfers;
    encode_writes(to.initWith(), *write.with);
  }
  auto messages = to.initMessages(wire_count(appends) + wire_count(transfers));
  unsigned next = 0;
  const auto add = [&](mailbox_id mailbox, const auto& from) {
    auto message = messages[next++];
    message.setMailbox(mailbox.value);
    message.setAt(from.at.value);
    message.setExpiresAt(from.expires_at);
    message.setSize(wire_count(envelopes.emplace_back(as_text(from.message->bytes()))));
  };
  for (const auto& one : appends) add(write.mailbox, one);
  for (const auto& one : transfers) add(one.to, one);
  if (write.with == nullptr || write.with->logs.empty()) return;
  for (std::size_t i = 0; auto log : to.getWith().initLogs(wire_count(write.with->logs)))
    encode_log(log, write.with->logs[i++], envelopes);
}

std::string encode_group_change(const group_change& content, std::string_view from, std::string_view to,
                                unsigned first_segment_words) {
  capnp::MallocMessageBuilder head{first_segment_words};
  auto root = head.initRoot<wire::GroupChange>();
  root.setClockAhead(content.clock_ahead);
  if (!from.empty()) root.setSliceFrom(wire_data(from));
  if (!to.empty()) root.setSliceTo(wire_data(to));
  std::vector<std::string_view> envelopes;
  for (std::size_t i = 0; auto batch : root.initBatches(wire_count(content.mailboxes)))
    encode_batch(batch, content.mailboxes[i++], envelopes);
  auto dropped = root.initDropped(wire_count(content.dropped));
  for (unsigned i = 0; i < dropped.size(); ++i) dropped.set(i, content.dropped[i].value);

  const auto head_octets = capnp::computeSerializedSizeInWords(head) * sizeof(capnp::word);
  auto all_octets = head_octets;
  for (const auto one : envelopes) all_octets += one.size();
  std::string out;
  out.reserve(all_octets);
  out.resize(head_octets);
  kj::ArrayOutputStream into{kj::arrayPtr(reinterpret_cast<kj::byte*>(out.data()), head_octets)};
  capnp::writeMessage(into, head);
  for (const auto one : envelopes) out += one;
  return out;
}

// A reader takes a lock for each pointer into a further segment, so the head of a usual change has only one.
unsigned estimated_head_words(const group_change& change) noexcept {
  constexpr std::size_t batch_words = 48, item_words = 4, words_min = 256, words_max = std::size_t{1} << 17U;
  std::size_t item_count = 0;
  turn_cost turns;
  for (const auto& one : change.mailboxes) {
    if (one.batch != nullptr) item_count += one.batch->appends.size() + one.batch->erasures.size();
    if (one.with == nullptr) continue;
    item_count += one.with->transfers.size();
    turns.add(*one.with);
  }
  const auto words =
      batch_words * change.mailboxes.size() + item_words * item_count + turns.size / sizeof(capnp::word);
  return static_cast<unsigned>(std::clamp(words, words_min, words_max));
}

}  // namespace

std::string encoded(const group_change& change) {
  return encode_group_change(change, {}, {}, estimated_head_words(change));
}

// Members of different versions compare checksums of these bytes. So their layout must never change, not even by an
// empty list or the size of a segment.
std::string encoded_slice(const group_change& content, std::string_view from, std::string_view to) {
  return encode_group_change(content, from, to, 256);
}

}  // namespace posthorn

#include "persist/replicas/decoded_change.hpp"

#include "mailbox/queue/encrypted_annotations.hpp"
#include "persist/group_change.capnp.h"
#include "persist/lmdb/keys.hpp"
#include "persist/tables/trash_table.hpp"

#include <capnp/serialize.h>
#include <kj/exception.h>

#include <algorithm>

namespace posthorn {

namespace {

class change_reader {
public:
  change_reader(std::span<const std::byte> envelopes, std::int64_t shift)
      : envelopes_{envelopes}, shift_{shift} {}

  result<void> read(wire::GroupChange::Reader from, decoded_change& out) {
    const auto batches = from.getBatches();
    out.batches.reserve(batches.size());
    for (const auto batch : batches) {
      if (auto r = read_batch(batch, out.batches.emplace_back()); !r) return r;
    }
    for (const auto id : from.getDropped()) out.dropped.push_back({id});
    out.slice_from = text(from.getSliceFrom());
    out.slice_to = text(from.getSliceTo());
    if (!envelopes_.empty()) return corrupted("extra bytes follow its last message");
    return {};
  }

private:
  // LMDB takes keys of 511 octets.
  static constexpr std::size_t key_size_max = 500;

  static std::string text(capnp::Data::Reader data) { return {data.begin(), data.end()}; }
  static std::span<const std::byte> view(capnp::Data::Reader data) noexcept {
    return {reinterpret_cast<const std::byte*>(data.begin()), data.size()};
  }
  static std::vector<std::byte> octets(capnp::Data::Reader data) {
    const auto all = view(data);
    return {all.begin(), all.end()};
  }

  // The time 0 means "never", and no other time becomes it.
  [[nodiscard]] std::int64_t shifted(std::int64_t time, std::int64_t time_max = INT64_MAX) const noexcept {
    if (time <= 0) return time;
    std::int64_t sum = 0;
    return __builtin_add_overflow(time, shift_, &sum) ? time_max : std::clamp<std::int64_t>(sum, 1, time_max);
  }

  result<void> read_batch(wire::GroupChange::Batch::Reader from, carried_batch& out) {
    out.mailbox = {from.getMailbox()};
    const auto messages = from.getMessages();
    out.messages.reserve(messages.size());
    for (const auto one : messages) {
      const sequence at{one.getAt()};
      const auto length = one.getSize();
      if (length > envelopes_.size() || at >= sequence_end)
        return corrupted("a message has an invalid size or sequence");
      out.messages.push_back({{one.getMailbox()}, at, shifted(one.getExpiresAt()), envelopes_.first(length)});
      envelopes_ = envelopes_.subspan(length);
    }
    for (const auto one : from.getErasures())
      out.erasures.push_back({{one.getFirst()}, std::min(sequence{one.getLast()}, sequence_end)});
    for (const auto one : from.getCounts()) {
      if (one.getAnnotations().size() > stored_annotations_size_max)
        return corrupted("the annotations of a message are too large");
      modification change{text(one.getAnnotations()), shifted(one.getDue())};
      out.counts.push_back(
          {{one.getAt()}, one.getAttempts(), one.getReturns(), one.getOut(), std::move(change)});
    }
    if (!from.hasWith()) return {};
    const auto with = from.getWith();
    if (auto r = read_actors(with, out.with); !r) return r;
    if (auto r = read_notes(with, out); !r) return r;
    for (const auto log : with.getLogs()) {
      if (auto r = read_log_change(log, out.logs.emplace_back()); !r) return r;
    }
    return check(out.with);
  }

  result<void> read_log_change(wire::GroupChange::Log::Reader from, log_change& out) {
    out.partition = {from.getPartition()};
    for (const auto one : from.getAppends()) {
      const auto length = one.getSize();
      if (length > std::min(envelopes_.size(), envelope::body_size_max) || one.getBase() < 0)
        return corrupted("a record batch has an invalid size or segment");
      out.appends.push_back({{one.getBase(), one.getGeneration()},
                             one.getPosition(),
                             {one.getOffset(), one.getNextOffset(), one.getArrivedAt(), one.getTimestampMax(),
                              one.getEpoch(), one.getIsFromNode()},
                             envelopes_.first(length)});
      envelopes_ = envelopes_.subspan(length);
    }
    for (const auto one : from.getDropped()) out.dropped.push_back({one.getBase(), one.getGeneration()});
    return {};
  }

  result<void> read_actors(wire::GroupChange::Writes::Reader from, atomic_writes& out) const {
    for (const auto one : from.getStates()) {
      actor_state now{text(one.getPath()), {one.getMailbox()},     {one.getUsed()},    one.getSchemaVersion(),
                      one.getTurn(),       octets(one.getState()), one.getLastEvent(), one.getType()};
      for (const auto question : one.getQuestions()) now.questions.push_back(text(question));
      now.life = static_cast<actor_life>(one.getLife());
      out.states.push_back({std::move(now), one.getForget()});
    }
    for (const auto one : from.getTimers()) {
      auto message = one.hasMessage() ? envelope::read_stored(view(one.getMessage()))
                                      : result<envelope_ptr>{envelope_ptr{}};
      if (!message) return message.error();
      const auto due = one.getDue() >= by_date ? one.getDue() : shifted(one.getDue(), by_date - 1);
      out.timers.push_back(
          {{text(one.getPath()), text(one.getName()), due, one.getPeriod(), std::move(*message)},
           one.getCancel()});
    }
    for (const auto one : from.getEvents())
      out.events.push_back({text(one.getPath()), one.getNumber(), octets(one.getContent())});
    for (const auto one : from.getPruned())
      out.prune_events.emplace_back(text(one.getPath()), one.getNumber());
    for (const auto one : from.getEntries()) {
      out.entries.push_back({text(one.getPath()),
                             {text(one.getKey()), octets(one.getValue())},
                             static_cast<entry_write::action>(one.getAction())});
    }
    return {};
  }

  result<void> read_notes(wire::GroupChange::Writes::Reader from, carried_batch& out) const {
    for (const auto one : from.getUses()) {
      out.uses.push_back({text(one.getPath()), {one.getMailbox()}, {one.getUsed()}});
      if (!out.uses.back().path.empty()) out.with.uses.push_back(out.uses.back());
    }
    for (const auto one : from.getBinned()) {
      auto part = decode_bin_part(view(one.getContent()));
      if (!part) return part.error();
      part->mailbox = {one.getMailbox()};
      part->id = {one.getId()};
      part->since = shifted(part->since);
      out.with.binned.push_back(std::move(*part));
    }
    for (const auto id : from.getUnbinned()) out.with.unbinned.push_back({id});
    for (const auto one : from.getRecords()) {
      if (one.getKey().size() > key_size_max) return corrupted("the key of a record is too long");
      out.with.records.push_back({{one.getMailbox()}, text(one.getKey()), text(one.getValue())});
    }
    return {};
  }

  std::span<const std::byte> envelopes_;  // those that are not read yet
  std::int64_t shift_;
};

}  // namespace

result<decoded_change> decode_change(std::shared_ptr<const std::string> bytes, std::int64_t clock_ahead) {
  const auto unreadable = [](const std::string& why) {
    return corrupted("a change of a Raft group cannot be read: " + why);
  };
  // A text of this size lies on the heap, and so it is aligned.
  constexpr std::size_t least = 4 * sizeof(capnp::word);
  if (bytes->size() < least) return unreadable("it is too short");
  decoded_change out;
  try {
    const auto words = kj::arrayPtr(reinterpret_cast<const capnp::word*>(bytes->data()),
                                    bytes->size() / sizeof(capnp::word));
    capnp::ReaderOptions options;
    options.traversalLimitInWords = 4 * words.size();
    capnp::FlatArrayMessageReader head{words, options};
    const auto root = head.getRoot<wire::GroupChange>();
    std::int64_t shift = 0;
    if (__builtin_sub_overflow(root.getClockAhead(), clock_ahead, &shift))
      return unreadable("its clock is invalid");
    const auto head_octets = static_cast<std::size_t>(head.getEnd() - words.begin()) * sizeof(capnp::word);
    if (auto r = change_reader{as_key(*bytes).subspan(head_octets), shift}.read(root, out); !r)
      return unreadable(r.error().text);
  } catch (const kj::Exception& failure) {
    return unreadable(failure.getDescription().cStr());
  }
  out.bytes = std::move(bytes);
  return out;
}

}  // namespace posthorn

#include "cluster/consensus/group_wire.hpp"
#include "base/master_keys.hpp"

#include <kj/exception.h>

#include <algorithm>
#include <set>

namespace posthorn::cluster {
namespace {

// The library asserts what is checked here.
void check_note(const raft_note& note) {
  require_on_wire(note.what <= raft_note::kind::fetch, "a Raft message has an unknown type");
  if (note.what != raft_note::kind::append && note.what != raft_note::kind::piece) return;
  require_on_wire(note.term > 0 && note.index_term <= note.term, "a leader's term is too low");
  require_on_wire((note.index == 0) == (note.index_term == 0), "an index lacks its term");
  require_on_wire(note.what == raft_note::kind::append || !note.replicas.empty(),
                  "a snapshot has no replicas");
  if (note.entries.empty()) return;
  require_on_wire(note.entries.front()->term >= note.index_term && note.entries.back()->term <= note.term,
                  "the terms of the entries decrease");
}

}  // namespace

std::size_t tailed_message::size() const noexcept {
  auto sum = head.asBytes().size();
  for (const auto part : tail) sum += part.size();
  return sum;
}

void tailed_message::copy_to(char* target) const {
  target = std::copy_n(head.asChars().begin(), head.asChars().size(), target);
  for (const auto part : tail) target += part.copy(target, part.size());
}

std::string_view take_from(std::string_view* tail, std::size_t size) {
  require_on_wire(tail != nullptr && size <= tail->size(), "its data is truncated");
  return std::exchange(*tail, tail->substr(size)).substr(0, size);
}

void require_on_wire(bool condition, const char* otherwise) {
  if (!condition) throw kj::Exception{kj::Exception::Type::FAILED, "", 0, kj::heapString(otherwise)};
}

void to_wire(const replica_set& replicas, capnp::List<wire::RaftReplica>::Builder to) {
  for (unsigned i = 0; i < to.size(); ++i) {
    to[i].setStore(replicas[i].store.value);
    to[i].setVotes(replicas[i].votes);
  }
}

replica_set from_wire(capnp::List<wire::RaftReplica>::Reader from) {
  replica_set replicas;
  std::set<std::uint64_t> seen;
  for (const auto one : from) {
    require_on_wire(one.getStore() != 0 && seen.insert(one.getStore()).second, "a replica has no unique id");
    replicas.push_back({{one.getStore()}, one.getVotes()});
  }
  return replicas;
}

void to_wire(const std::vector<group_entry_ptr>& entries, capnp::List<wire::RaftEntry>::Builder to,
             wire_tail* tail) {
  for (unsigned i = 0; i < to.size(); ++i) {
    const auto& entry = *entries[i];
    to[i].setTerm(entry.term);
    to[i].setKind(static_cast<std::uint8_t>(entry.kind));
    to[i].setRest(entry.rest);
    to[i].setLeaseExtension(entry.lease_extension);
    if (tail != nullptr) {
      to[i].setTailSize(list_size(entry.data));
      tail->push_back(entry.data);
    } else {
      to[i].setData(as_data(entry.data));
    }
    if (!entry.replicas.empty()) to_wire(entry.replicas, to[i].initReplicas(list_size(entry.replicas)));
  }
}

std::vector<group_entry_ptr> from_wire(capnp::List<wire::RaftEntry>::Reader from, std::string_view* tail) {
  std::vector<group_entry_ptr> entries;
  for (const auto one : from) {
    require_on_wire(one.getTerm() >= (entries.empty() ? 1 : entries.back()->term),
                    "the terms of the entries decrease");
    const auto kind = static_cast<entry_kind>(one.getKind());
    require_on_wire(kind <= entry_kind::release, "an entry is of an unknown kind");
    auto data =
        one.getTailSize() != 0 ? std::string{take_from(tail, one.getTailSize())} : octets_from(one.getData());
    entries.push_back(std::make_shared<const group_entry>(
        group_entry{one.getTerm(), std::move(data), from_wire(one.getReplicas()), kind, one.getRest(),
                    one.getLeaseExtension()}));
  }
  return entries;
}

void to_wire(const group_note& sent, wire::RaftNote::Builder to, wire_tail* tail) {
  const auto& note = sent.note;
  to.setGroupId(sent.group.value);
  to.setKind(static_cast<std::uint8_t>(note.what));
  to.setTerm(note.term);
  to.setIndex(note.index);
  to.setIndexTerm(note.index_term);
  to.setCommit(note.commit);
  to.setRejected(note.rejected);
  to.setAcknowledged(note.acknowledged);
  to.setTrial(note.is_trial);
  to.setHandedOver(note.is_handed_over);
  to.setGranted(note.is_granted);
  to.setOffset(note.offset);
  to.setSize(note.size);
  to.setFirstIndex(note.first_index);
  to.setNeededFrom(note.needed_from);
  to.setEcho(note.echo);
  to.setLacksStore(note.lacks_store);
  to.setMayHaveLostEntries(note.may_have_lost_entries);
  if (!note.entries.empty()) to_wire(note.entries, to.initEntries(list_size(note.entries)), tail);
  if (!note.replicas.empty()) to_wire(note.replicas, to.initReplicas(list_size(note.replicas)));
  if (!note.data.empty()) to.setData(as_data(note.data));
}

group_note from_wire(wire::RaftNote::Reader from, store_id sender, std::string_view* tail) {
  raft_note note{.what = static_cast<raft_note::kind>(from.getKind()),
                 .peer = sender,
                 .term = from.getTerm(),
                 .index = from.getIndex(),
                 .index_term = from.getIndexTerm(),
                 .commit = from.getCommit(),
                 .rejected = from.getRejected(),
                 .acknowledged = from.getAcknowledged(),
                 .is_trial = from.getTrial(),
                 .is_handed_over = from.getHandedOver(),
                 .is_granted = from.getGranted(),
                 .offset = from.getOffset(),
                 .size = from.getSize(),
                 .first_index = from.getFirstIndex(),
                 .needed_from = from.getNeededFrom(),
                 .echo = from.getEcho(),
                 .lacks_store = from.getLacksStore(),
                 .may_have_lost_entries = from.getMayHaveLostEntries()};
  if (from.hasEntries()) note.entries = from_wire(from.getEntries(), tail);
  if (from.hasReplicas()) note.replicas = from_wire(from.getReplicas());
  if (from.hasData()) note.data = octets_from(from.getData());
  check_note(note);
  return {{from.getGroupId()}, std::move(note)};
}

void to_wire(const member_start& start, wire::MemberStart::Builder to) {
  to.setStore(start.store.value);
  to.setName(as_data(start.name));
  to.setAddress(as_data(start.address));
  to.setIncarnation(start.incarnation);
  to.setRun(start.run);
  to.setKeepsQueues(start.keeps_queues);
  to.setProtocol(start.protocol);
  to.setStandby(start.is_standby);
  if (!start.master_keys.empty())
    to.setMasterKeys(kj::arrayPtr(start.master_keys.data(), start.master_keys.size()));
}

member_start from_wire(wire::MemberStart::Reader from) {
  require_on_wire(from.getMasterKeys().size() <= master_keys::count_max, "a node has too many master keys");
  std::vector<std::uint32_t> masters;
  for (const auto id : from.getMasterKeys()) masters.push_back(id);
  return {{from.getStore()},
          octets_from(from.getName()),
          octets_from(from.getAddress()),
          from.getIncarnation(),
          from.getRun(),
          from.getKeepsQueues(),
          from.getProtocol(),
          from.getStandby(),
          std::move(masters)};
}

void to_wire(const proposal_batch& batch, wire::ProposalBatch::Builder to) {
  to.setStore(batch.store.value);
  to.setRun(batch.run);
  to.setNumber(batch.number);
  auto parts = to.initParts(list_size(batch.parts));
  for (unsigned i = 0; i < parts.size(); ++i) parts.set(i, as_data(batch.parts[i]));
  to.setContinues(batch.continues);
  to.setUnfinished(batch.is_unfinished);
}

proposal_batch from_wire(wire::ProposalBatch::Reader from) {
  proposal_batch batch{{from.getStore()},   from.getRun(),       from.getNumber(), {},
                       from.getContinues(), from.getUnfinished()};
  for (const auto part : from.getParts()) batch.parts.push_back(octets_from(part));
  require_on_wire(!batch.parts.empty(), "a batch is empty");
  return batch;
}

}  // namespace posthorn::cluster

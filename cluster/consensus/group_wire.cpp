#include "cluster/consensus/group_wire.hpp"

#include <kj/exception.h>

#include <set>

namespace posthorn::cluster {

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
    require_on_wire(one.getStore() != 0 && seen.insert(one.getStore()).second,
                    "a replica has no id of its own");
    replicas.push_back({{one.getStore()}, one.getVotes()});
  }
  return replicas;
}

void to_wire(const std::vector<group_entry_ptr>& entries, capnp::List<wire::RaftEntry>::Builder to) {
  for (unsigned i = 0; i < to.size(); ++i) {
    const auto& entry = *entries[i];
    to[i].setTerm(entry.term);
    to[i].setData(as_data(entry.data));
    if (!entry.replicas.empty()) to_wire(entry.replicas, to[i].initReplicas(list_size(entry.replicas)));
  }
}

std::vector<group_entry_ptr> from_wire(capnp::List<wire::RaftEntry>::Reader from) {
  std::vector<group_entry_ptr> entries;
  for (const auto one : from) {
    require_on_wire(one.getTerm() >= (entries.empty() ? 1 : entries.back()->term),
                    "the terms of entries fall");
    entries.push_back(std::make_shared<const group_entry>(
        group_entry{one.getTerm(), octets_from(one.getData()), from_wire(one.getReplicas())}));
  }
  return entries;
}

void to_wire(const member_start& start, wire::MemberStart::Builder to) {
  to.setStore(start.store.value);
  to.setName(as_data(start.name));
  to.setAddress(as_data(start.address));
  to.setIncarnation(start.incarnation);
  to.setRun(start.run);
  to.setKeepsQueues(start.keeps_queues);
  to.setProtocol(start.protocol);
}

member_start from_wire(wire::MemberStart::Reader from) {
  return {{from.getStore()},
          octets_from(from.getName()),
          octets_from(from.getAddress()),
          from.getIncarnation(),
          from.getRun(),
          from.getKeepsQueues(),
          from.getProtocol()};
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

@0xc7a41e5d92b3f068;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("posthorn::wire");

# This is the head of a change of a journal group, and of a slice of its copy. The envelopes of its messages follow the head as
# they are, in order. Logs keep it: an ordinal is never reused or given another type.

struct GroupChange {
  clockAhead @0 :Int64;  # added to one of the times below, it gives a date
  batches @1 :List(Batch);
  dropped @2 :List(UInt64);
  sliceFrom @3 :Data;  # a slice replaces all from this place up to the next one: persist/replicas/replica_copy.cpp
  sliceTo @4 :Data;

  struct Batch {
    mailbox @0 :UInt64;
    messages @1 :List(Message);  # its own, then those for other mailboxes
    erasures @2 :List(Range);
    counts @3 :List(Count);
    with @4 :Writes;
  }
  struct Message {
    mailbox @0 :UInt64;
    at @1 :UInt64;
    expiresAt @2 :Int64;
    size @3 :UInt32;
  }
  struct Range {
    first @0 :UInt64;
    last @1 :UInt64;
  }
  struct Count {
    at @0 :UInt64;
    attempts @1 :UInt16;
    returns @2 :UInt16;
    out @3 :Bool;
    annotations @4 :Data;  # this and the next need protocol 10
    due @5 :Int64;
  }

  struct Writes {  # persist/tables/actor_records.hpp explains the fields
    states @0 :List(State);
    timers @1 :List(Timer);
    events @2 :List(Event);
    pruned @3 :List(Event);  # these have no content
    uses @4 :List(Use);
    binned @5 :List(BinPart);
    unbinned @6 :List(UInt64);
    records @7 :List(Record);
    entries @8 :List(Entry);  # needs protocol 6, like a timer without a name
    logs @9 :List(Log);  # needs protocol 9
  }
  struct Log {  # mailbox/kafka/log_write.hpp. The record batches follow the head, after the envelopes of their Batch.
    partition @0 :UInt64;
    appends @1 :List(Append);
    dropped @2 :List(Segment);
  }
  struct Segment {
    base @0 :Int64;
    generation @1 :UInt64;
  }
  struct Append {
    base @0 :Int64;
    generation @1 :UInt64;
    position @2 :UInt64;
    offset @3 :Int64;
    nextOffset @4 :Int64;
    arrivedAt @5 :Int64;  # a date: `clockAhead` does not apply
    timestampMax @6 :Int64;
    epoch @7 :Int32;
    size @8 :UInt32;
    isFromNode @9 :Bool;
  }
  struct State {
    path @0 :Data;
    mailbox @1 :UInt64;
    used @2 :UInt64;
    schemaVersion @3 :UInt64;
    turn @4 :UInt64;
    state @5 :Data;
    lastEvent @6 :UInt64;
    type @7 :UInt64;
    questions @8 :List(Data);
    forget @9 :Bool;
    life @10 :UInt8;
  }
  struct Timer {
    path @0 :Data;
    name @1 :Data;
    due @2 :Int64;
    period @3 :Int64;
    message @4 :Data;
    cancel @5 :Bool;
  }
  struct Event {
    path @0 :Data;
    number @1 :UInt64;
    content @2 :Data;
  }
  struct Use {
    path @0 :Data;  # a slice leaves it out, and so tells of any mailbox
    mailbox @1 :UInt64;
    used @2 :UInt64;
  }
  struct BinPart {
    mailbox @0 :UInt64;
    id @1 :UInt64;
    content @2 :Data;  # a BinRecord
  }
  struct Entry {
    path @0 :Data;
    key @1 :Data;
    value @2 :Data;
    action @3 :UInt8;
  }
  struct Record {
    mailbox @0 :UInt64;
    key @1 :Data;
    value @2 :Data;
  }
}

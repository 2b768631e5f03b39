@0x9d1c5b0e7a3f4e26;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("posthorn::wire");

# What the store knows of virtual hosts and of actors. Only what is durable stands here. An ordinal is never reused or
# given another type; a field is added at the end. docs/internals/store.md has the tables and their keys.

struct ExchangeRecord {
  vhost @0 :Text;
  name @1 :Data;
  type @2 :Text;
  autoDelete @3 :Bool;
  internal @4 :Bool;
  arguments @5 :Data;  # AMQP field table as it came, without its length
  id @6 :UInt64;  # under which stands what it keeps: messages that wait, and what it has seen; 0: it keeps nothing
  group @7 :UInt64;  # the journal group that replicates what it keeps; 0: none does
}

struct QueueRecord {  # stands under the id of its mailbox
  vhost @0 :Text;
  name @1 :Data;
  autoDelete @2 :Bool;
  arguments @3 :Data;
  group @4 :UInt64;  # the journal group that replicates it; 0: none does
}

struct BindingRecord {  # stands under its id
  vhost @0 :Text;
  source @1 :Data;
  destination @2 :Data;
  toExchange @3 :Bool;
  routingKey @4 :Data;
  arguments @5 :Data;
  selects @6 :Bool;  # the argument x-selector applies; before format 13 it was ignored
}

struct StateRecord {  # a durable actor after its last turn; stands under its path
  mailbox @0 :UInt64;
  used @1 :UInt64;  # the last sequence of its mailbox that was ever used
  schemaVersion @2 :UInt64;
  turn @3 :UInt64;  # how many turns were committed
  state @4 :Data;  # a flat message of the actor's own schema; empty while it has none
  lastEvent @5 :UInt64;  # the last event of its history that the state contains; 0: none
  type @6 :UInt64;  # the id of the state's schema; 0: a release before 2027 wrote it
  questions @7 :List(Text);  # the correlation ids of those that wait for an answer, and lines about senders: docs/internals/store.md
  life @8 :UInt8;  # `actor_life` in persist/tables/actor_records.hpp
}

struct TimerRecord {  # stands under when it is due, the actor's path and the timer's name
  period @0 :Int64;  # milliseconds; 0: it is due once
  message @1 :Data;  # an Envelope; empty: none
}

struct TreeEventRecord {  # something happened in the tree of actors; stands under its number
  at @0 :Int64;  # milliseconds since 1970
  path @1 :Data;
  kind @2 :Data;
  reason @3 :Data;
  restarts @4 :UInt64;
  count @5 :UInt64 = 1;  # how often it happened within that second, to this actor or to its siblings
}

struct BinRecord {  # a part of an entry of the bin; stands under its mailbox, the entry's id and its last sequence
  vhost @0 :Data;
  queue @1 :Data;
  user @2 :Data;
  reason @3 :UInt8;  # 0: emptied, 1: moved, 2: deleted
  since @4 :Int64;  # milliseconds since 1970
  ranges @5 :List(Range);
  targets @6 :List(Target);  # where a move sent the copies
  autoDelete @7 :Bool;  # this and the following describe a deleted queue
  arguments @8 :Data;
  bindings @9 :List(BindingRecord);
  vhostIdentity @10 :UInt32;  # its low bits; a larger record would change the checksums of replicas

  struct Range {
    first @0 :UInt64;
    last @1 :UInt64;
  }
  struct Target {
    queue @0 :Data;
    first @1 :UInt64;
  }
}

# The changes in the schema's log, its snapshots, and what nodes tell each other about it. Names may hold any octets.
@0xff9f6e9b4788b5dc;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("posthorn::wire");

struct SharedExchange {
  name @0 :Data;
  type @1 :Data;
  durable @2 :Bool;
  autoDelete @3 :Bool;
  internal @4 :Bool;
  arguments @5 :Data;
  id @6 :UInt64;  # 0 in a command
  group @7 :UInt64;  # needs protocol 4
}

struct SharedQueue {
  name @0 :Data;
  durable @1 :Bool;
  autoDelete @2 :Bool;
  exclusive @3 :Bool;
  connection @4 :UInt64;  # declares it, or owns it
  arguments @5 :Data;
  id @6 :UInt64;  # 0 in a declaration
  group @7 :UInt64;
}

struct SharedBinding {
  source @0 :Data;
  destination @1 :Data;
  toExchange @2 :Bool;
  routingKey @3 :Data;
  arguments @4 :Data;
  durable @5 :Bool;  # false in a command
  id @6 :UInt64;     # 0 in a command
  selects @7 :Bool;  # the argument x-selector applies; never set before the members' protocol 7
}

struct SharedRecord {
  name @0 :Data;
  text @1 :Data;  # absent: the record is erased
}

struct SharedCommand {  # mailbox/routing/topology.hpp says what the fields mean, and which command has which.
  union {
    declareExchange @0 :SharedExchange;
    deleteExchange @1 :Data;
    declareQueue @2 :SharedQueue;
    bind @3 :SharedBinding;
    unbind @4 :SharedBinding;
  }
  passive @5 :Bool;
  ifUnused @6 :Bool;
  serverNamed @7 :Bool;
  staysHere @8 :Bool;
  namesActor @9 :Bool;
  connection @10 :UInt64;
  topicAction @11 :UInt8;  # this and the next need protocol 9
  topicId @12 :Data;
}

struct SharedImage {  # holds the whole schema, with every list in a fixed order.
  index @0 :UInt64;
  accessVersion @1 :UInt64;
  lastMailbox @2 :UInt64;
  lastBinding @3 :UInt64;
  members @4 :List(Member);
  records @5 :List(SharedRecord);
  vhosts @6 :List(Vhost);
  replicates @7 :Bool;
  lastGroup @8 :UInt64;
  protocol @9 :UInt16;
  renewed @10 :List(Renewed);

  struct Member {
    number @0 :UInt64;
    keepsQueues @1 :Bool;
    store @2 :UInt64;
    standby @3 :Bool;
    servesSince @4 :UInt64;
  }
  struct Vhost {
    name @0 :Data;
    exchanges @1 :List(SharedExchange);
    queues @2 :List(SharedQueue);
    bindings @3 :List(SharedBinding);
    transients @4 :List(Transient);
  }
  struct Renewed {
    id @0 :UInt64;
    formerIds @1 :List(UInt64);
  }
  struct Transient {
    exchange @0 :Data;
    hasDeclarer @1 :Bool;
    declarer @2 :UInt64;
    bound @3 :List(UInt64);
  }
}

struct SharedChange {  # is one entry of the log: cluster/schema/schema.hpp.
  union {
    founding @0 :SharedImage;
    access @1 :Access;
    topology @2 :Topology;
    replication @3 :List(SharedImage.Member);  # only numbers and stores; needs protocol 2
    departure @4 :Void;                        # needs protocol 2
    recovery @5 :Recovery;                     # needs protocol 3
    spreadReplication @6 :SpreadReplication;   # needs protocol 3
    protocol @7 :UInt16;                       # needs the protocol that it names, 4 or later
    serving @8 :Serving;                       # needs protocol 4
    succession @9 :Succession;                 # needs protocol 6
    conversion @10 :Conversion;                # needs protocol 20
  }

  struct Conversion {
    queues @0 :List(UInt64);
    groupCount @1 :UInt32;
  }
  struct Succession {
    step @0 :UInt8;
    groups @1 :List(UInt64);
    name @2 :Data;
    count @3 :UInt32;
    leads @4 :Bool;
  }
  struct Serving {
    stopped @0 :List(UInt64);
    seenIndex @1 :UInt64;
  }
  struct Recovery {
    step @0 :UInt8;
    group @1 :UInt64;
    mailboxes @2 :List(Mailbox);

    struct Mailbox {
      id @0 :UInt64;
      vhost @1 :Data;
      name @2 :Data;
      awaitedCount @3 :UInt64;
      taken @4 :List(UInt64);  # the first and the last sequence of each range
      takenIndex @5 :UInt64;
    }
  }
  struct SpreadReplication {
    stores @0 :List(SharedImage.Member);
    groupCount @1 :UInt32;
  }
  struct Access {
    records @0 :List(SharedRecord);
    builtOn @1 :UInt64;
    up @2 :List(UInt64);
  }
  struct Topology {
    vhost @0 :Data;
    commands @1 :List(SharedCommand);
    isImport @2 :Bool;
    removals @3 :List(SharedQueue);  # only names and ids
    released @4 :List(UInt64);
    homes @5 :List(UInt64);
    groupsPerNode @6 :UInt32;
    expectsCopies @7 :Bool;  # has no effect before protocol 20
  }
}

struct SharedFollowed {  # node -> all others, no answer. Its broker shows every change up to this index.
  index @0 :UInt64;
  lease @1 :Lease;  # needs protocol 4

  struct Lease {  # cluster/schema/metadata_leases.hpp
    asks @0 :Bool;
    askedAt @1 :Int64;  # milliseconds on the sender's clock
    grants @2 :Bool;
    grantedAt @3 :Int64;  # repeats `askedAt` of the request that is granted
    applied @4 :UInt64;   # the grant holds once the receiver has followed up to this index
    releases @5 :Bool;
    floor @6 :UInt64;  # this and the next: lease_floors
    floors @7 :List(Floor);
    absent @8 :List(UInt64);  # cluster/schema/absent_members.hpp
  }
  struct Floor {
    node @0 :UInt64;
    index @1 :UInt64;
  }
}

struct SharedHistory {  # node -> all others, no answer. Each envelope of the frame has passed one of these exchanges.
  vhost @0 :Data;
  exchanges @1 :List(Data);
}

struct KeyReport {  # member_keys. It has only the ids of keys: cluster/schema/key_reports.hpp.
  masters @0 :List(UInt32);
  stored @1 :Bool;  # The sender's store has a key for "/", with the following id.
  root @2 :UInt32;
  master @3 :UInt32;
  generation @4 :UInt32;
}

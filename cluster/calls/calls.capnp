# A request to the node that writes a journal, or its reply: cluster/calls/member_calls.hpp.
@0xe6b47d1a93c85f27;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("posthorn::wire");

struct LeaderCallFrame {
  # These two identify a call among all that the caller's store has made. The reply repeats them.
  incarnation @0 :UInt64;
  number @1 :UInt64;

  kind @2 :UInt8;  # call_frame::kind
  bytes @3 :Data;  # The payload, or the text of an error.
  stamp @4 :Data;

  # Only a request has the following.
  service @5 :UInt8;
  raftGroup @6 :UInt64;  # 0 means the receiver's own journal.
  metadataIndex @7 :UInt64;
  failsInBackup @8 :Bool;
}

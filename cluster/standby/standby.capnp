# A standby asks the other members how far their logs are: cluster/standby/standby_watch.hpp. Times are milliseconds of
# `links::now`, and no two clocks are ever compared.
@0xc4d1a7b95e3f8a62;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("posthorn::wire");

struct StandbyFrame {
  struct Position {  # Group 0 is the schema.
    groupId @0 :UInt64;
    index @1 :UInt64;
  }
  sentAt @0 :Int64;
  positions @1 :List(Position);  # The standby has so much; or the sender leads these groups, and so much is committed.
  union {
    question :group {
      hasPoint @2 :Bool;
      point @3 :Int64;  # The standby has all that was committed before this time of the receiver's clock.
    }
    answerTo @4 :Int64;  # the question's `sentAt`
    promoted @5 :UInt64;  # The standby with this number was promoted.
  }
  barrier @6 :UInt64;  # A question requests the ack barrier with this id. An answer reports that it has passed. 0: none.
}

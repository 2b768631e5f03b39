@0xde84bfbfec3bb8d6;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("theatre");

struct Counter {
  count @0 :UInt32;
  closed @1 :Bool;
  waiting @2 :Text;  # the handle of a deferred reply
}

struct Add {  # The reply is a Count with the same details. A closed counter rejects it.
  amount @0 :UInt8 = 1;
  details @1 :List(Detail);
}

struct Detail {
  text @0 :Text;
  weight @1 :Float64;
  parts @2 :List(Detail);
}

struct Count {
  count @0 :UInt32;
  details @1 :List(Detail);
}

struct Look {}                     # A query for the Count.
struct Reset {}                    # No reply.
struct Close { closed @0 :Bool; }  # No reply.
struct Await {}                    # The next Release causes the reply, a Count.
struct Release {}
struct Announce {}                 # Publishes the Count to the queue "announced".

# The workflow adds the seats to counter/SHOW and waits for Confirm. Its compensation resets the counter.
struct Book {
  show @0 :Text;
  seats @1 :UInt8;
}

struct Confirm { by @0 :Text; }

struct Ticket {
  lastSeat @0 :UInt32;
  confirmedBy @1 :Text;
}

@0xd1c1b7f03a5e4926;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("posthorn::lease");

# What is said to an actor that hands out a lease: posthorn/lease.hpp.

struct Acquire {
  holder @0 :Text;  # who wants it; who has it already renews it
  milliseconds @1 :UInt64;
}

struct Release {
  holder @0 :Text;
  fence @1 :UInt64;  # as it was answered
}

struct Show {}

struct Held {  # the answer to each of them
  holder @0 :Text;  # empty: nobody has it
  until @1 :Int64;  # milliseconds since 1970
  fence @2 :UInt64;  # one more for each new holder: who writes with a lower one is late
  yours @3 :Bool;  # the one who asked has it
}

struct Expired {  # to itself
  until @0 :Int64;
}

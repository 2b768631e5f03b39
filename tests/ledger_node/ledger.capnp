@0x8d65956c6fb25c62;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("ledger");

# Both kinds of actors have this state.
struct Total {
  count @0 :UInt32;
  sum @1 :UInt64;
}

struct Add { number @0 :UInt32; }
struct Later { number @0 :UInt32; milliseconds @1 :UInt32; }  # A reminder adds the number.
struct Show {}                                                # The answer is the Total.

# A number, with the states that its two turns have left.
struct Line {
  actor @0 :Text;
  number @1 :UInt32;
  first @2 :Total;
  second @3 :Total;
}

# bookings.cpp
struct Effect { run @0 :UInt32; what @1 :Text; }
struct Caller { handle @0 :Text; to @1 :Text; correlation @2 :Text; count @3 :UInt32; }

# diaries.cpp
struct Words { text @0 :Text; }
struct Failure { text @0 :Text; aborts @1 :Bool; }
struct Diary { state @0 :Text; index @1 :Text; map @2 :Text; reminder @3 :Text; event @4 :Text; reply @5 :Text; }

@0xb49c6fabd90524b7;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("console");

# Both kinds of actors have this state.
struct Tally {
  sent @0 :UInt64;
  received @1 :UInt64;
  misplaced @2 :UInt64;  # counts the numbers that were not the next one
}

struct Count { upTo @0 :UInt64; }  # A source sends its next numbers to the sink of its name.
struct Number { value @0 :UInt64; }  # A sink sends it back.
struct Show {}  # The answer is the Tally.

@0xc41f7e0b5a93d682;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("backlog");

struct Count { count @0 :UInt64; }
struct Add {}  # The actor counts, and replies with its Count.
struct Work {}  # The actor counts, and sends Done to a tally.
struct Nap { until @0 :Int64; }  # milliseconds since 1970

struct Tally { count @0 :UInt64; sum @1 :UInt64; }
struct Done { weight @0 :UInt32; }
struct Read {}

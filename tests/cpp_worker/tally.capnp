@0xd38b6f1c92a7e405;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("tally");

struct Tally { count @0 :UInt32; sum @1 :UInt32; }

struct Add { number @0 :UInt32; crashes @1 :Bool; }
struct Look {}
struct Spin {}                               # Its handler never returns.
struct Hold { file @0 :Text; }               # Its handler returns when this file exists.
struct Pass { how @0 :Text; to @1 :Text; }   # `how` is send, post, ask, start, publish or reply.
struct Keep { key @0 :Data; }                # Its handler stores its idempotency key under this key, once.
struct Kept { text @0 :Text; keys @1 :List(Data); }
struct Chain { next @0 :Chain; data @1 :Data; }

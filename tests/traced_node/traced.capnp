@0xd3a1c57be2904f6b;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("traced");

struct Count { turns @0 :UInt32; }

struct Place { cents @0 :UInt32; }  # An order of 0 cents is rejected.
struct Bill { cents @0 :UInt32; }
struct Charge { cents @0 :UInt32; }
struct Charged { cents @0 :UInt32; }

struct Book { cents @0 :UInt32; }
struct Hold { seats @0 :UInt32; }
struct Held { seats @0 :UInt32; }
struct Confirm { seats @0 :UInt32; }
struct Ticket { cents @0 :UInt32; }

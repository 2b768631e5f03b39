@0xc4f2a9d17e6b3850;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("booking");

# The workflow "booking".
struct Book { seat @0 :Text; cents @1 :UInt32; }
struct Ticket { seat @0 :Text; receipt @1 :Text; }
struct Cancel {}

# The actors "seat/NAME".
struct Seat { holder @0 :Text; }
struct Hold { by @0 :Text; }
struct Held { isYours @0 :Bool; }
struct Release { by @0 :Text; }

# The activity "card", which pay.py serves. A negative amount is a refund.
struct Charge { cents @0 :Int32; booking @1 :Text; }
struct Charged { receipt @0 :Text; }

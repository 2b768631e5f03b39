@0xd7a41c6e93b25f08;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("demo");

# The workflow "booking".
struct Book {
  show @0 :Text;
  customer @1 :Text;
  cents @2 :Int32;     # More than 50,000 are declined, and more than 20,000 need an approval. A negative price stops the run.
  announce @3 :Bool;   # Publish the ticket to the exchange "tickets", which must exist.
}
struct Approve { by @0 :Text; }
struct Ticket { show @0 :Text; seat @1 :UInt32; receipt @2 :Text; }

# The actors "show/NAME".
struct Show { sold @0 :UInt32; lastSeat @1 :UInt32; }
struct Hold {}
struct Held { seat @0 :UInt32; }
struct Release {}

# The actors "customer/NAME", with the index "city".
struct Customer { city @0 :Text; points @1 :Int64; }
struct Move { city @0 :Text; }
struct Credit { points @0 :Int64; }  # A negative number makes the handler throw.

# The activity "card". A negative amount is a refund.
struct Charge { cents @0 :Int32; }
struct Charged { receipt @0 :Text; }

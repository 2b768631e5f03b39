@0xc7d41e9a58b3f602;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("posthorn::wire");

# The state of an actor of `amq.link`: `link_position` in mailbox/message/link_parcel.hpp.
struct LinkPosition {
  epoch @0 :UInt64;
  serial @1 :UInt64;
  parcel @2 :UInt64;
  position @3 :UInt64;
  total @4 :UInt64;
}

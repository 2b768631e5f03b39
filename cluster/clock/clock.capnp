# Members compare their clocks with these frames: cluster/clock/clock_watch.hpp. All times are in milliseconds.
@0xd3a91c6e47b2f815;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("posthorn::wire");

struct ClockFrame {
  # The node that sent the request read these from its own clocks. The response repeats them.
  requestedAt @0 :Int64;  # `links::now`
  requestDate @1 :Int64;  # the steady clock; the wall clock before 0.5.0

  isResponse @2 :Bool;  # Only a response has the following.
  date @3 :Int64;  # the wall clock
  clusterTime @4 :Int64;
  standing @5 :UInt8;  # clock_standing
  confirmedDate @6 :Int64;  # the date that the member uses; 0 until it has compared clocks, and before 0.5.0
  stops @7 :List(Int64);  # `downtime::numbers`, in cluster time; empty up to 0.5.0
}

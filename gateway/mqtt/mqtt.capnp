@0xbc6b3b72652f4b4e;
using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("posthorn::mqtt::wire");

# The states and messages of the kind `amq.mqtt`, which are stored, and the frames between gateways. session_state.hpp
# and peer_gateways.hpp explain the fields. An ordinal is never reused.

struct Subscription {
  filter @0 :Data;
  options @1 :UInt8;  # as in SUBSCRIBE
  id @2 :UInt32;
  member @3 :UInt64;
}

struct Message {
  envelope @0 :Data;
  uid @1 :UInt64;
  serial @2 :UInt64;
  qos @3 :UInt8;
  retain @4 :Bool;
  subscriptionIds @5 :List(UInt32);
}

struct Session {
  vhost @0 :Data;
  client @1 :Data;
  epoch @2 :UInt64;
  lastRequest @3 :UInt64;
  run @4 :UInt64;
  address @5 :Data;
  wasPresent @6 :Bool;
  expiry @7 :UInt32;
  endsAt @8 :Int64;
  will @9 :Data;
  willDelay @10 :UInt32;
  willAt @11 :Int64;
  subscriptions @12 :List(Subscription);
  inbound @13 :List(UInt16);
  outbound @14 :List(Message);
  lastSerial @15 :UInt64;
  knownSerial @16 :UInt64;
  unerased @17 :List(UInt64);
  leftShares @18 :List(Subscription);
  wasLost @19 :Bool;
  account @20 :Data;
}

struct Operation {
  verb @0 :UInt8;
  number @1 :UInt64;
  subscription @2 :Subscription;
  message @3 :Message;
  text @4 :Data;
}

struct Request {
  vhost @0 :Data;
  client @1 :Data;
  epoch @2 :UInt64;
  number @3 :UInt64;
  knownSerial @4 :UInt64;
  operations @5 :List(Operation);
  vhostIdentity @6 :UInt64;
}

struct Response {
  isRefused @0 :Bool;
  session @1 :Session;
  messages @2 :List(Message);
  cursor @3 :Data;
  rejected @4 :List(UInt32);
  nextSerial @5 :UInt64;
  isForeign @6 :Bool;
}

struct Table {
  count @0 :UInt64;
  cursor @1 :Data;
  hasExpiring @2 :Bool;
  recent @3 :List(UInt64);
  size @4 :UInt64;
  measuredUntil @5 :Data;
  lastSerial @6 :UInt64;
}

struct PeerFrame {
  struct Change {
    verb @0 :UInt8;
    vhost @1 :Data;
    text @2 :Data;
    number @3 :UInt64;
    account @4 :Data;
  }
  verb @0 :UInt8;
  number @1 :UInt64;
  vhost @2 :Data;
  changes @3 :List(Change);
}

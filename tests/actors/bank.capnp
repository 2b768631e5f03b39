@0xe7a1c3f5d9b82640;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("bank");

# A small bank, for the tests of durable actors.

struct Account {
  balance @0 :Int64;
  transfers @1 :UInt64;
}

struct Deposit { amount @0 :Int64; }
struct Transfer { to @0 :Text; amount @1 :Int64; }
struct Ask {}
struct Balance { amount @0 :Int64; transfers @1 :UInt64; }
struct Fail { times @0 :UInt32; }
struct Remind { after @0 :UInt32; period @1 :UInt32; amount @2 :Int64; }
struct Announce { exchange @0 :Text; key @1 :Text; }

# For tests/scenarios/. A script is a JSON array of operations.
struct Script { json @0 :Text; }
struct Line { text @0 :Text; }
struct Notes { text @0 :Text; caller @1 :Text; }

# It has every sort of field, for the schemas in manifests.
struct Folder {
  enum Colour { red @0; blue @1; }
  struct Box(T) { content @0 :T; }
  struct Ask {}

  title @0 :Text = "new";
  size @1 :Int64 = -7;
  isOpen @2 :Bool = true;
  colour @3 :Colour = blue;
  union {
    owner :group { name @6 :Text; share @7 :Float32 = 0.5; }
    nobody @4 :Void;
    token @5 :Data;
  }
  parent @8 :Folder;
  rows @9 :List(List(UInt8)) = [[1], []];
  label @10 :Box(Text);
  first @11 :Box(Deposit) = (content = (amount = 3));
  other @12 :AnyPointer;
}

@0x8ea8739f63324510;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("shop");

struct Order {
  paid @0 :Int64;  # cents
  status @1 :Text;
}

# Fails when the amount is negative, for as long as it is tried.
struct Charge {
  amount @0 :Int64;
}

# A cart keeps a journal of what is put into it.
struct Cart {
  pieces @0 :UInt32;
  cents @1 :Int64;
}

# The cart records it, sets a reminder and a timer, and answers with itself.
struct Put {
  article @0 :Text;
  pieces @1 :UInt32 = 1;
  gift @2 :Bool;
  size @3 :Size;
  price @4 :Price;
  notes @5 :List(Text);
  union {
    pickUp @6 :Void;
    shipTo @7 :Text;
  }

  enum Size { small @0; large @1; }
  struct Price { cents @0 :Int64; }
}

# The cart charges the order for all that is in it, and does not answer.
struct CheckOut {
  order @0 :Text;
}

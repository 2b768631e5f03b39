@0xb49abcb86bb7e295;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("payments");

struct Account {
  payments @0 :UInt32;  # the number of payments so far
  balance @1 :Int64;    # in cents
}

struct Payment {
  cents @0 :Int32;  # negative for a withdrawal
}

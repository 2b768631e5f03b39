@0x8d2cf945e74be1dc;

struct Visits { count @0 :UInt32; }
struct Greet {}
struct Greeting { text @0 :Text; count @1 :UInt32; }

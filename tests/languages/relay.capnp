@0xd0ec9f7c1f71224e;

struct PassOn { big @0 :Int64; blob @1 :Data; trail @2 :Text; note @3 :Text; }
struct Trip { language @0 :Text; baton @1 :PassOn; }
struct Passed { trail @0 :Text; }
struct Waiting { caller @0 :Text; }
struct Late {}
struct Count { count @0 :UInt32; }

@0xcf7e150caf3ef728;

struct Level { count @0 :UInt32; }

struct Add { count @0 :UInt16; }
struct Take { count @0 :UInt16; }
struct Left {}

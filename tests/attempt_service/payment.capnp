@0xc9ff790f72d58f0f;

struct Order {
  bank @0 :UInt16;       # the bank's port on loopback
  carrier @1 :Text;      # `activity`, `amqp` or `step`
  attempts @2 :UInt16;
  timeout @3 :UInt32;    # in milliseconds; 0 means none
  heartbeat @4 :UInt32;  # the heartbeat timeout, likewise
  undo @5 :Bool;
}

struct Payment { bank @0 :UInt16; }
struct Receipt { key @0 :Text; }

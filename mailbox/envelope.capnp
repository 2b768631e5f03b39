@0xb2a6f1d93c5e7a10;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("posthorn::wire");

# One message as it travels: in memory, in the store and between nodes, always in one segment and in the order of its
# fields. Written once, where the message enters; nobody changes it afterwards. An ordinal is never reused.
struct Envelope {
  exchange @0 :Data;    # the exchange that it was published to; empty for the default exchange
  routingKey @1 :Data;
  properties @2 :Data;  # AMQP 0-9-1 property flags and property list, byte for byte as they came
  body @3 :Data;
  persistent @4 :Bool;  # delivery-mode 2: survives a restart in a durable queue
  deadLettered @5 :Bool;  # a queue gave it up: its x-death headers are ours, not a client's
  deliveredBefore @6 :Bool;  # only read: in stores up to version 4, failures were not counted
  byKeyAlone @7 :Bool;  # its keys were replaced by one: what CC and BCC name does not count any more
  failures @8 :UInt16;  # deliveries that failed in the queues that gave it up
  fanOut @9 :UInt32;  # not 0: it goes to several mailboxes. Messages of about the same time have numbers near each other
  text @10 :Bool;  # the body is UTF-8 text
  origin @11 :UInt8;  # the publisher's protocol: `message_origin` in mailbox/message/envelope.hpp
  # The metadata in the encoding of that protocol's gateway. Its bytes precede those of the body. An envelope without it
  # has only four pointers.
  native @12 :Data;
}

# Two nodes begin, resume and end their link with these messages: docs/internals/adr/0014-links-and-sessions.md.
@0xc57a9a35d56bbcde;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("posthorn::wire");

struct LinkGreeting {  # One step of the handshake that follows that of TLS.
  union {
    hello :group {  # Both sides begin with it.
      versionMin @0 :UInt16;
      versionMax @1 :UInt16;
      name @2 :Data;
      address @3 :Data;
      store @4 :UInt64;        # 0: the sender only asks who listens here
      incarnation @5 :UInt64;
      cluster @6 :UInt64;
      process @7 :UInt64;      # is drawn by chance at each start
      lane @8 :UInt8;          # counts only from the side that dialed
    }
    offer :group {  # The node with the higher store id tells what it knows.
      session @9 :UInt64;
      isOpen @10 :Bool;
      connection @11 :UInt64;
      isConnected @12 :Bool;
    }
    choice :group {  # The other node answers that this connection carries the lane from here on.
      session @13 :UInt64;
      connection @14 :UInt64;
    }
    spare @15 :Void;    # The lane has a connection already.
    refusal @16 :Data;  # The words are for the log of the node that is refused.
  }
}

struct LinkNotice {  # A frame of a session that the links read themselves.
  cluster @0 :UInt64;
  service @1 :UInt8;   # 0: the sender does not serve the receiver yet; 1: it does; 2: it does no longer
  farewell @2 :UInt8;  # The sender stops. Each bit names a lane on which nothing more is to be waited for.
}

struct TunnelFrame {  # Bytes of a connection that a third node relays. Releases before 0.5 ignore it.
  source @0 :UInt64;    # the store that has sent it
  target @1 :UInt64;
  tunnel @2 :UInt64;    # is chosen by the node that opens it
  opens @3 :Bool;
  closes @4 :Bool;
  lane @5 :UInt8;
  offset @6 :UInt64;    # the source has sent this many bytes before `data`
  received @7 :UInt64;  # and has received this many
  data @8 :Data;
}

@0xd025fc86f87315ad;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("posthorn::wire");

# All that passes between the clients of one node and the mailboxes of another. broker/messages.hpp says what each message
# means. A field `message` is an index into the envelopes of the frame. An ordinal is never reused or given another type.

struct Traffic {
  schemaIndex @0 :UInt64;  # the receiver waits until it has followed the schema so far
  items @1 :List(Item);  # in order
  lead @2 :Lead;  # only traffic with replicated mailboxes has this; traffic.hpp says what it means
  stamp @3 :Data;  # only with parcels and receipts: broker/interfaces/causal_stamps.hpp

  struct Lead {
    group @0 :UInt64;
    epoch @1 :UInt64;
    attachment @2 :UInt64;
    step @3 :UInt8;  # 0: invite, 1: news, 2: end, 3: claim, 4: calls, 5: probe
    time @4 :Int64;
    holderSet @5 :HolderSet;
    claimed @6 :List(Claims);
  }
  struct HolderSet {
    epoch @0 :UInt64;
    rank @1 :UInt64;
    entries @2 :List(HolderEntry);
  }
  struct HolderEntry {
    node @0 :UInt64;
    since @1 :UInt64;
  }
  struct Claims {
    to @0 :Address;
    holders @1 :List(Holder);
    answers @2 :List(Answer);
  }
  struct Holder {
    call @0 :Call;  # always a `consume`
    consumes @1 :Bool;
    rank @2 :UInt64;
    held @3 :List(Range);
  }

  struct Item {
    union {
      call @0 :Call;  # proxy -> remote client
      clientGone @1 :UInt64;  # proxy -> remote client: all that the client holds goes back
      limitAnswered :group {  # proxy -> remote client: so many deliveries under a channel's limit were answered
        limit @2 :UInt64;
        count @3 :UInt64;
      }
      news @4 :News;  # remote client -> proxy
      directReply :group {
        address @5 :Data;
        message @6 :UInt32;
      }
      parcel @7 :Parcel;  # outbox -> home, which answers with its last receipt
      receipt @8 :Receipt;
    }
  }

  struct Address {
    id @0 :UInt64;
    vhost @1 :Data;
    name @2 :Data;
  }
  struct Range {
    first @0 :UInt64;
    last @1 :UInt64;
  }

  struct Call {
    to @0 :Address;
    client @1 :UInt64;  # 0: nobody is answered
    token @2 :UInt64;
    limit @3 :UInt64;  # that the consumers' channel has; 0: none
    limitMost @4 :UInt32;
    union {
      publish @5 :List(Arrival);
      arrive @6 :List(Arrival);  # the node's own messages, for which nobody waits
      answer :group {
        answers @7 :List(Answer);
        grants @8 :List(Grant);
        messageGrants @25 :List(MessageGrant);
      }
      consume @9 :Consumer;
      cancel @10 :UInt64;
      fetch :group {
        holder @11 :UInt64;
        acknowledges @12 :Bool;
      }
      release @13 :List(UInt64);
      purge @14 :Void;
      awaitErased @15 :Void;
      inspect @16 :Void;
      remove :group {
        ifUnused @17 :Bool;
        ifEmpty @18 :Bool;
      }
      shareLimit @19 :List(UInt64);
    }
    departedWho @20 :Data;  # a consumer has left, and operators are to know who and why
    departedWhy @21 :Data;
    incarnation @22 :UInt64;  # these two count publishes; 0: they are not counted
    heard @23 :UInt64;
    patient @24 :Bool;  # no client waits for this `awaitErased`
    failed @26 :List(Range);  # the failed deliveries of a `release`
  }
  struct Arrival {
    message @0 :UInt32;
    publisher @1 :UInt64;
    number @2 :UInt64;
  }
  struct Answer {
    holder @0 :UInt64;
    how @1 :UInt8;  # 0: acknowledged, 1: rejected, 2: returned, 3: discarded, 4: released, 5: unsent
    which @2 :List(Range);
    change @3 :Modification;
  }
  struct Modification {
    annotations @0 :Data;
    due @1 :Int64;  # milliseconds since 1970 by the wall clock
  }
  struct MessageGrant {
    to @0 :UInt64;
    sentMax @1 :UInt64;
    report @2 :UInt64;
    drains @3 :Bool;
  }
  struct Grant {
    to @0 :UInt64;
    bytes @1 :Int64;
  }
  struct Consumer {
    id @0 :UInt64;
    prefetch @1 :UInt32;
    acknowledges @2 :Bool;
    credit @3 :Int64;
    priority @4 :Int64;
    weight @5 :UInt32;
    timeout @6 :Int64 = -1;  # milliseconds; negative: it names none
    exclusive @7 :Bool;
    reading @8 :Reading;  # of a stream
    answeredByProxy @9 :Bool;
    selector @10 :Data;
    browseFrom @11 :UInt64;  # 0 unless it is a browser
    link @12 :LinkRequest;  # if it asks for parcels
    grant @13 :MessageGrant;  # if it uses message credit
    sentCount @14 :UInt64;
    runsInNode @15 :Bool;
  }
  struct LinkRequest {
    link @0 :UInt64;
    mode @1 :UInt8;
    parcel @2 :UInt64;
    position @3 :UInt64;
  }
  struct Reading {
    from @0 :UInt8;  # 0: first, 1: last, 2: next, 3: offset, 4: time
    value @1 :UInt64;  # an offset, or milliseconds since 1970 by the wall clock
    filter @2 :List(Data);
    unfiltered @3 :Bool;
  }

  struct News {
    client @0 :UInt64;
    token @1 :UInt64;  # of the call that is answered
    union {
      deliver @2 :List(Delivery);
      settled @3 :List(Settlement);
      cancelled :group {
        consumer @4 :UInt64;
        tookTooLong @5 :Bool;
        mayReturn @14 :Bool;
        browseEnd @17 :Bool;
      }
      done @6 :Void;
      refused :group {
        why @7 :UInt8;  # refusal::kind in mailbox/message/refusal.hpp
        text @8 :Data;
      }
      counts :group {
        ready @9 :UInt64;
        consumers @10 :UInt64;
      }
      removed @11 :UInt64;
      fetched :group {
        delivery @12 :Delivery;  # none: the queue is empty
        remaining @13 :UInt64;
      }
    }
    firstOffset @15 :UInt64;
    rank @16 :UInt64;
    reports @18 :List(CreditReport);  # with `deliver`
    rejectedBy @19 :Data;  # with `settled`
  }
  struct CreditReport {
    to @0 :UInt64;
    number @1 :UInt64;
    available @2 :UInt64;
    active @3 :Bool;
  }
  struct Delivery {
    message @0 :UInt32;
    to @1 :UInt64;
    at @2 :UInt64;
    redelivered @3 :Bool;
    attempts @4 :UInt16;
    returns @5 :UInt16;
    expiresAt @6 :Int64;  # in cluster time; 0 if it never expires
  }
  struct Settlement {
    publisher @0 :UInt64;
    first @1 :UInt64;
    last @2 :UInt64;
    rejected @3 :Bool;
    full @4 :Bool;
  }

  struct Parcel {
    to @0 :Address;
    after @1 :UInt64;  # the outbox has erased what the receipt of this number names
    letters @2 :List(Letter);
    outbox @3 :UInt64;  # 0: it has the id of the address
  }
  struct Letter {
    message @0 :UInt32;
    at @1 :UInt64;  # its sequence in the outbox
    actor @2 :Data;  # empty: it is for the parcel's address
  }
  struct Receipt {
    outbox @0 :UInt64;
    number @1 :UInt64;
    taken @2 :List(Range);
  }
}

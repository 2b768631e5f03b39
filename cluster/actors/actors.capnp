@0xdf011b420f5744d8;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("posthorn::wire");

# A message of CAF's.
struct PlainContent {
  types @0 :Data;   # the names of its types, by which the receiver sees whether its ids mean the same
  octets @1 :Data;  # in CAF's binary format
}

# Says why an actor has ended, or is to end.
struct PlainReason {
  content @0 :PlainContent;
  text @1 :Data;  # stands for a content that cannot travel
}

# The frames of the topic `actors`. An actor is named by the id that it has on its own node, and 0 names nobody. A frame that
# *lends* an actor keeps it alive until the receiver has released it.
struct PlainFrame {
  id @0 :UInt64;  # names an actor, or a reference, watch, child or question of the node that began it

  union {
    message :group {  # goes to the receiver's actor `id`
      sender @1 :UInt64;  # lent
      messageId @2 :UInt64;
      content @3 :PlainContent;
    }
    exit :group {  # goes to the receiver's actor `id`
      source @4 :UInt64;  # lent
      reason @5 :PlainReason;
    }
    ended @6 :PlainReason;  # The sender's actor has ended.
    release @7 :UInt64;     # The sender gives back so many loans of the receiver's actor.

    follow @8 :Data;     # asks for `stands` now, and whenever an actor starts at this path
    stands @9 :UInt64;   # lent
    unfollow @10 :Data;

    watch :group {  # asks for each `event` that fits
      below @11 :Data;
      kinds @12 :List(UInt8);
    }
    event :group {
      at @13 :Int64;
      path @14 :Data;
      kind @15 :UInt8;
      exitKind @16 :UInt8;
      reason @17 :Data;
      restarts @18 :UInt32;
      droppedBefore @19 :UInt64;
    }
    unwatch @20 :Void;

    startChild :group {  # is answered by one of the next two, when the starter is offered or the child is stopped
      starter @21 :Data;
      path @22 :Data;
    }
    childStarted @23 :UInt64;  # lent
    childNotStarted @24 :PlainReason;
    stopChild @25 :PlainReason;

    askPath @26 :Data;   # is answered by `found`
    askState @27 :Data;  # is answered by `state` and `stateType`
    askNames :group {    # is answered by `names`
      prefix @28 :Data;
      after @29 :Data;
      countMax @30 :UInt32;
      shards @39 :List(UInt64);  # The receiver must lead these groups. Empty if the kind is not sharded.
      index @40 :Data;
      value @41 :Data;
    }
    answer :group {
      errorCode @31 :UInt8;  # 0: none
      errorText @32 :Data;
      found @33 :Bool;
      state @34 :Data;
      stateType @35 :UInt64;
      names @36 :List(Data);
      events @42 :List(HistoryEvent);
    }

    kinds @37 :List(Data);  # The sender's program has these kinds of durable actors by now.

    askHistory :group {  # is answered by `events`
      name @43 :Data;
      from @44 :UInt64;
      countMax @45 :UInt32;
    }
    askForget @46 :List(Data);  # names of actors whose shards the receiver leads; `names` lists those that existed
    wantSingleton @47 :Data;    # goes to all nodes; each that begins to run it answers `singletonRuns`
    singletonRuns :group {
      actor @48 :UInt64;  # lent
      fence @49 :UInt64;
    }
    singletonEnded @50 :PlainReason;  # It has ended by itself, or did not start. A move is not reported.
    dropSingleton @51 :Void;

    # The answer has a page in `state`. Both are JSON: see durable/controls/search/run_query.hpp.
    askRuns @52 :Data;
  }

  kindVersions @38 :List(KindVersion);  # one for each of `kinds`
}

struct HistoryEvent {
  number @0 :UInt64;
  type @1 :Data;
  body @2 :Data;
}

struct KindVersion {
  schemaVersion @0 :UInt32;
  release @1 :UInt32;
}

struct CrashRecords {  # node -> node on the topic `crashes`, no answer. The receiver merges them with its own.
  records @0 :Data;  # see persist/lmdb/crash_record.hpp
}

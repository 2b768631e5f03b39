# Raft groups send and keep these. The C++ types that are named here explain the fields; docs/internals/store.md has the files.
@0xee9e4cf3a41f5d2a;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("posthorn::wire");

struct RaftReplica {
  store @0 :UInt64;
  votes @1 :Bool;
}

struct RaftEntry {  # group_entry
  term @0 :UInt64;
  data @1 :Data;
  replicas @2 :List(RaftReplica);
  kind @3 :UInt8;
  rest @4 :UInt64;
  tailSize @5 :UInt32;  # unless it is 0, the data stands behind the message, after that of the entries before
  leaseExtension @6 :UInt16;
}

struct RaftNote {  # raft_note
  groupId @0 :UInt64;
  kind @1 :UInt8;
  term @2 :UInt64;
  index @3 :UInt64;
  indexTerm @4 :UInt64;
  commit @5 :UInt64;
  rejected @6 :UInt64;
  acknowledged @7 :UInt64;
  trial @8 :Bool;
  handedOver @9 :Bool;
  granted @10 :Bool;
  entries @11 :List(RaftEntry);
  offset @12 :UInt64;
  size @13 :UInt64;
  replicas @14 :List(RaftReplica);
  data @15 :Data;
  neededFrom @16 :UInt64;
  echo @17 :UInt64;
  lacksStore @18 :Bool;
  mayHaveLostEntries @19 :Bool;
  firstIndex @20 :UInt64;
}

# --- on disk ---

struct RaftRecord {  # group_write. The data of a snapshot has a file of its own.
  groupId @0 :UInt64;
  term @1 :UInt64;
  vote @2 :UInt64;
  commit @3 :UInt64;
  snapshotIndex @4 :UInt64;  # 0: the record names no snapshot
  snapshotTerm @5 :UInt64;
  snapshotChecksum @6 :UInt64;
  snapshotReplicas @7 :List(RaftReplica);
  replacesLog @8 :Bool;
  first @9 :UInt64;
  entries @10 :List(RaftEntry);
  lacksStore @11 :Bool;
  carried @12 :Bool;  # the entries come from an older file, and replace no later ones
  doubtedTerm @13 :UInt64;
  snapshotLeaseExtension @14 :UInt16;
}

struct RaftWrite {
  records @0 :List(RaftRecord);
  marksEnd @1 :Bool;  # the sector after this write contains zeros, or begins with the header of an older write
}

struct StoreStanding {  # store_standing
  format @0 :UInt16;
  name @1 :Data;
  store @2 :UInt64;
  salt @3 :UInt64;
  incarnation @4 :UInt64;
  cluster @5 :UInt64;
  promisedTo @6 :UInt64;
  promisedRound @7 :UInt64;
  founder @8 :Bool;
  removed @9 :Bool;
  outdated @10 :Bool;
}

# --- in the log of the schema's group ---

struct MemberStart {  # member_start
  store @0 :UInt64;
  name @1 :Data;
  address @2 :Data;
  incarnation @3 :UInt64;
  run @4 :UInt64;
  keepsQueues @5 :Bool;
  protocol @6 :UInt16;
  standby @7 :Bool;
  masterKeys @8 :List(UInt32);
}

struct ProposalBatch {  # proposal_batch
  store @0 :UInt64;
  run @1 :UInt64;
  number @2 :UInt64;
  parts @3 :List(Data);
  continues @4 :Bool;
  unfinished @5 :Bool;
}

struct RosterCommand {  # The replicas of the same entry say who votes, and who is no member any more.
  union {
    start @0 :MemberStart;
    batch @1 :ProposalBatch;
    standby @2 :MemberStart;    # is a kind of its own, since an older version would let the node vote
    promotion @3 :MemberStart;  # the node is the only member from here on, and inherits from all others
  }
  isTorn @4 :Bool;  # The replicas of the promoted node may not be consistent with each other.
}

struct RosterSnapshot {  # member_table. The snapshot of the state machine follows this message.
  struct Row {
    start @0 :MemberStart;
    number @1 :UInt64;
    votes @2 :Bool;
    batchTaken @3 :UInt64;
    unfinished @4 :Data;
  }
  rows @0 :List(Row);
  removed @1 :List(UInt64);
  eventCount @2 :UInt64;
}

# --- between nodes ---

struct FormationStatus {  # formation_status
  content @0 :Bool;
  listed @1 :Bool;
  stands @2 :Bool;
  round @3 :UInt64;
  promisedTo @4 :UInt64;
  promisedRound @5 :UInt64;
}

struct RemovalRefused {
  who @0 :UInt64;
  why @1 :Data;
}

struct PeerFrame {  # peer_message. Any of them may be lost: whoever wants something asks again.
  cluster @0 :UInt64;
  union {
    note @1 :RaftNote;
    forming @2 :FormationStatus;
    leaderAddress @3 :Data;
    start @4 :MemberStart;
    startRefused @5 :Data;
    batch @6 :ProposalBatch;
    remove @7 :UInt64;
    removalRefused @8 :RemovalRefused;
    removed @9 :Void;
    standbyStart @10 :MemberStart;
  }
}

# --- between the journal groups of two nodes: cluster/groups/group_frames.hpp ---

struct GroupsFrame {  # groups_frame
  struct Claim {  # leader_claim
    groupId @0 :UInt64;
    term @1 :UInt64;
    commit @2 :UInt64;
    replicas @3 :List(RaftReplica);
    settled @4 :Bool;
    weight @5 :UInt32;  # this and the following: group_mobility
    leadMayMove @6 :Bool;
    replicasMayMove @7 :Bool;
    changing @8 :Bool;
    handingOver @9 :Bool;
    behind @10 :List(UInt64);
  }
  struct Check {  # replica_check
    groupId @0 :UInt64;
    index @1 :UInt64;
    messages @2 :UInt64;
    hash @3 :UInt64;
  }
  sentAt @0 :UInt64;
  storeBehind @1 :Bool;
  storeFull @2 :Bool;
  logShort @3 :Bool;
  unfit @4 :Bool;
  leaving @5 :Bool;
  notes @6 :List(RaftNote);
  claims @7 :List(Claim);
  missesReceiver @8 :Bool;
  asksToSpread @9 :Bool;  # this and the following: spread_orders
  placed @10 :List(UInt64);
  damaged @11 :List(UInt64);
  checks @12 :List(Check);
  echo @13 :UInt64;
  writeTime @14 :UInt32;
}

struct CopyFrame {
  groupId @0 :UInt64;
  serial @1 :UInt64;
  union {
    request :group {  # copy_request
      term @2 :UInt64;
      indexMin @3 :UInt64;
      carried @4 :UInt64;
      received @5 :UInt64;
      name @6 :Data;
      retired7 @7 :UInt64;  # was `offset`; always 0
      window @16 :UInt32;
      taken @17 :UInt64;
      kept @18 :Data;
    }
    piece :group {  # copy_piece. Its data stands behind that of the entries.
      outcome @8 :UInt8;
      baseIndex @9 :UInt64;
      baseTerm @10 :UInt64;
      baseReplicas @11 :List(RaftReplica);
      size @12 :UInt64;
      rest @13 :UInt64;
      next @14 :Data;
      entries @15 :List(RaftEntry);
      number @19 :UInt64;
      baseLeaseExtension @25 :UInt16;
    }
    patchRequest :group {
      partition @20 :UInt64;
      base @21 :Int64;
      generation @22 :UInt64;
      position @23 :UInt64;
    }
    patchResponse @24 :UInt64;  # the size of the data that follows
  }
}

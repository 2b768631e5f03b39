@0x8a4f9f37a881897a;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("posthorn::wire");

# Nodes say this to each other for their operators. Names travel as Data, because they may hold any octets.

struct PeerStatus {  # topic status: to every node when it comes up, and after each change. No answer.
  memoryAlarm @0 :Bool;
  diskAlarm @1 :Bool;
  vhosts @2 :List(Count);       # connections of each virtual host
  connections @3 :List(Count);  # connections of each user
  channels @4 :List(Count);     # channels of each user
  drained @5 :Bool;
  zone @6 :Data;
  takesClients @7 :Bool;  # it has an AMQP door and a majority, and is not drained
  quotaStored @8 :List(Count);     # this and the next three: quota_report in broker/limits/quota_registry.hpp
  quotaPublished @9 :List(Count);
  sharedPublished @10 :UInt64;
  spareRoom @11 :Int64 = -1;       # negative: it keeps no room

  struct Count {
    name @0 :Data;
    count @1 :UInt64;
  }
}

struct Management {  # topic management: a question, or the answer with its id
  id @0 :UInt64;
  isAnswer @1 :Bool;
  schemaIndex @2 :UInt64;  # The sender has this much of the schema; a receiver that is behind waits a moment.
  union {
    failure @3 :Data;  # answers any question, and completes "the node 'mq1' …"
    call @4 :Call;
    response @5 :Response;
    surveySince @6 :UInt64;  # The asker has the figures of queues up to this version; 0: none.
    report @7 :Report;
    listClients @8 :Void;
    clients @9 :List(Client);
    backupStep @10 :BackupStep;
    backupAnswer @11 :Data;
  }
  failureDetail @12 :UInt8;  # an error_detail

  struct BackupStep {  # management/views/backup_step.hpp
    action @0 :UInt8;
    backup @1 :UInt64;
    part @2 :Data;
    place @3 :Data;
    offset @4 :UInt64;
  }

  struct Call {
    user @0 :Data;
    method @1 :Data;
    path @2 :Data;
    query @3 :Data;
    body @4 :Data;
    reason @5 :Data;
    contentType @6 :Data;
    idempotencyKey @7 :Data;  # empty if the request has none
    traceParent @8 :Data;
    traceState @9 :Data;
    pathPrefix @10 :Data;
    identity @11 :Data;  # Of an external user. `user` is then a name that no local user can have, so older nodes refuse.
  }

  struct Response {
    status @0 :UInt16;
    contentType @1 :Data;
    body @2 :Data;
    headers @3 :List(Header);
  }

  struct Header {
    name @0 :Data;
    value @1 :Data;
  }

  # Lists of figures and numbers only grow at their ends: a reader takes those that it knows.
  struct Figure {
    value @0 :Int64;
    rate @1 :Float64;
  }

  struct Report {
    version @0 :Data;
    uptime @1 :UInt64;  # milliseconds
    schemaIndex @2 :UInt64;
    outbox @3 :UInt64;
    connections @4 :UInt64;
    channels @5 :UInt64;
    consumers @6 :UInt64;
    ready @7 :UInt64;
    held @8 :UInt64;
    readyRate @9 :Float64;
    heldRate @10 :Float64;
    passed @11 :List(Figure);
    churn @12 :List(Figure);
    listeners @13 :List(Listener);
    links @14 :List(Link);
    problems @15 :List(Problem);
    exchanges @16 :List(Exchange);
    queues @17 :List(Queue);  # have changed since the version that was asked for
    queuesVersion @18 :UInt64;
    ledGroups @19 :List(Group);
  }

  struct Group {
    id @0 :UInt64;
    term @1 :UInt64;
    committed @2 :UInt64;
    replicas @3 :List(Replica);
  }

  struct Replica {
    node @0 :UInt64;
    name @1 :Data;
    votes @2 :Bool;
    running @3 :Bool;
    getsCopy @4 :Bool;
    lag @5 :UInt64;  # entries
    behind @6 :Bool;
  }

  struct Listener {
    protocol @0 :Data;
    address @1 :Data;
    port @2 :UInt16;
  }

  struct Link {
    peer @0 :Data;
    address @1 :Data;
    connected @2 :Bool;
    roundTrip @3 :Int64;  # microseconds
    sent @4 :UInt64;
    received @5 :UInt64;
    unacknowledged @6 :UInt64;
    reconnects @7 :UInt64;
  }

  struct Problem {
    code @0 :Data;
    path @1 :Data;
    reason @2 :Data;
    remedy @3 :Data;
    since @4 :Int64;
    count @5 :UInt64;
    vhost @6 :Data;
  }

  struct Exchange {
    vhost @0 :Data;
    name @1 :Data;
    passed @2 :List(Figure);
  }

  struct Queue {
    vhost @0 :Data;
    name @1 :Data;
    id @2 :UInt64;
    gauges @3 :List(UInt64);
    passed @4 :List(Figure);
    headSince @5 :Int64;  # milliseconds since 1970
    lags @6 :List(UInt64);
    headTimestamp @7 :Int64;  # the property of the next message, in seconds since 1970
  }

  struct Client {  # The fields are those of gateway/core/client_report.hpp.
    id @0 :UInt64;
    peerHost @1 :Data;
    host @2 :Data;
    peerPort @3 :UInt16;
    port @4 :UInt16;
    user @5 :Data;
    vhost @6 :Data;
    mechanism @7 :Data;
    state @8 :Data;
    tls @9 :Data;
    properties @10 :Data;
    connectedAt @11 :Int64;
    frameMax @12 :UInt32;
    channelMax @13 :UInt16;
    heartbeat @14 :UInt16;
    bytesReceived @15 :UInt64;
    bytesSent @16 :UInt64;
    reads @17 :UInt64;
    writes @18 :UInt64;
    receiveRate @19 :Float64;
    sendRate @20 :Float64;
    alarm @21 :Data;
    readsSlowly @22 :Bool;
    channels @23 :List(Channel);
    protocol @24 :Data = "AMQP 0-9-1";  # Older nodes do not send it, and have no other protocol.
    clientId @25 :Data;
    sessions @26 :List(Session);
    socket @27 :Socket;
    authBackend @28 :Data = "internal";
    usesRegistry @29 :Bool = true;
  }

  struct Socket {  # of a ZeroMQ peer
    type @0 :Data;
    exchange @1 :Data;
    queue @2 :Data;
    subscriptions @3 :UInt64;
  }

  struct Session {  # of AMQP 1.0
    channel @0 :UInt16;
    handleMax @1 :UInt32;
    nextIncomingId @2 :UInt32;
    incomingWindow @3 :UInt32;
    nextOutgoingId @4 :UInt32;
    remoteIncomingWindow @5 :UInt32;
    remoteOutgoingWindow @6 :UInt32;
    outgoingUnsettled @7 :UInt64;
    links @8 :List(SessionLink);
  }

  struct SessionLink {
    handle @0 :UInt32;
    name @1 :Data;
    isIncoming @2 :Bool;
    address @3 :Data;
    queue @4 :Data;
    sndSettleMode @5 :UInt8;
    maxMessageSize @6 :UInt64;
    deliveryCount @7 :UInt32;
    credit @8 :UInt32;
    unsettled @9 :UInt64;
    filters @10 :List(Filter);
  }

  struct Filter {
    name @0 :Data;
    descriptor @1 :Data;
    value @2 :Data;
  }

  struct Channel {
    number @0 :UInt16;
    prefetch @1 :UInt16;
    prefetchOfAll @2 :UInt16;
    confirms @3 :Bool;
    isTransactional @4 :Bool;
    isClosing @5 :Bool;
    unacknowledged @6 :UInt64;
    unconfirmed @7 :UInt64;
    uncommitted @8 :UInt64;
    uncommittedAnswers @9 :UInt64;
    passed @10 :List(UInt64);
    rates @11 :List(Float64);
    consumers @12 :List(Consumer);
  }

  struct Consumer {
    tag @0 :Data;
    queue @1 :Data;
    arguments @2 :Data;
    acknowledges @3 :Bool;
    exclusive @4 :Bool;
    prefetch @5 :UInt16;
    timeout @6 :Int64;
    id @7 :UInt64;
    held @8 :UInt64;
  }
}

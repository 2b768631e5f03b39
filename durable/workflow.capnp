@0xe4a7c19b52d8f361;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("posthorn::stored_workflow");

# The stored records of workflow runs, and of calls to external workers. See docs/internals/store.md.
# Times are in milliseconds since 1970.

struct Run {  # The state of a run's actor.
  enum State {
    none @0;
    running @1;
    compensating @2;
    completed @3;
    failed @4;
    cancelled @5;
    terminated @6;
  }
  state @0 :State;
  nonce @1 :UInt64;  # Part of the correlation ids of its steps. It changes with each start, retry and continuation.
  startedAt @2 :Int64;
  endedAt @3 :Int64;
  callers @4 :List(Text);  # Reply addresses that wait for the end.
  result @5 :Value;
  failure @6 :Text;
  isCancelled @7 :Bool;
  progress @8 :Value;
  retries @9 :UInt32;

  # The history is a sequence of flat `Entry` messages. Full chunks of it are in the map "history".
  chunkCount @10 :UInt32;
  entryCount @11 :UInt32;
  historySize @12 :UInt64;
  tail @13 :Data;
  stepCount @14 :UInt32;

  signalCount @15 :UInt32;  # Those in the map "signals".
  lastSignal @16 :UInt64;
  undoCount @17 :UInt32;  # Compensations in the map "undo" that have not started.
  unsentCount @18 :UInt32;   # Steps in the map "unsent", whose receiver is missing or full.
  closingCount @19 :UInt32;  # Withdrawn calls and children in the map "closing", which may still be running.
  hasFailedCompensation @20 :Bool;
  warning @21 :Text;  # Names the failed compensations and the unknown outcomes of a run that has ended.

  restart @22 :UInt8;    # run_restart: what follows the compensations.
  nextInput @23 :Value;  # The input for that restart, if the parent has given one.
  parent @24 :Text;      # The run that started it, or "-". Empty before store format 18.
  undoneAt @25 :Int64;   # When it or an ancestor was last compensated and started again.
  parentUndoneAt @26 :Int64;  # The latest such time that its parent has sent.
  retriedAt @27 :Int64;       # When an operator last retried it.
  release @28 :Text;         # The release of the worker that last ran its code.

  attributes @29 :List(Attribute);
  updateCount @30 :UInt32;      # Updates in the map "updates", which the code has not read.
  unansweredCount @31 :UInt32;  # Callers in the map "unanswered", by the steps that have read their updates.
  cleanup @32 :UInt8;           # run_cleanup
  continuations @33 :UInt64;    # It counts replacements, too. After a continuation, the map "first" has the first input.
  parentContinuations @34 :UInt64;  # Those of its parent when that started it.
  resets @35 :UInt32;
  resetStep @36 :UInt32;  # These two belong to the last reset.
  resetToken @37 :Text;

  unpackedTailSize @38 :UInt32;  # Unless it is 0, `tail` has Cap'n Proto's packing. Chunks are never packed.

  # durable/workflows/run_senders.hpp describes senders. An earlier version neither writes nor keeps them.
  starter @39 :Text;        # The sender of its start, unless that is its parent.
  joiners @40 :List(Text);  # The first other senders that have waited for its result.

  lostSteps @41 :List(UInt32);  # Open steps whose request or reply may be lost, and which are not safe to repeat.

  keyState @42 :UInt64;   # See durable/workflows/step_keys.hpp. 0: the nonce stands for it.
  lastSince @43 :Int64;   # The `since` of its last event.
  hadUnknownOutcome @44 :Bool;  # Without it, code in the node has no undo that waits for a late reply.
  beginsAt @45 :Int64;     # Its start was delayed until this date, and its code has not begun. 0: none.
  traceparent @46 :Text;   # These two are the trace context of its start.
  tracestate @47 :Text;
  isUnheard @48 :Bool;     # Nobody has asked for its result, so its failure is a listed problem.

  # See durable/workflows/run_undos.hpp.
  undoingCount @49 :UInt32;  # Steps and their early undos in the map "undoing".
  isFinishing @50 :Bool;     # Its code has ended with `result` or `nextInput`, and it waits for that map.
  isUndoStuck @51 :Bool;     # An undo needs an operator, although `hasFailedCompensation` is not set.
}

struct Attribute {
  name @0 :Text;
  value @1 :Text;
}

struct Value {  # A flat message, JSON, or bytes without a type.
  type @0 :UInt64;
  body @1 :Data;
  jsonType @2 :Text;  # The name of its type if it is JSON. `type` is then a hash of this.
  caller @3 :Text;    # The reply address of an update.
  sender @4 :Text;    # That of a signal or an update.
  storedAt @5 :Int64;  # When the run's shard stored that message, by `run_clock`. 0: unknown.
}

struct Entry {
  what @0 :UInt8;  # history_entry::event
  step @1 :UInt32;
  at @2 :Int64;
  kind @3 :UInt8;  # step_kind
  end @4 :UInt8;   # step_end
  resultType @5 :UInt64;
  limit @6 :Int64;  # Milliseconds; 0: none.
  valueType @7 :UInt64;
  value @8 :Data;  # The input of a start, or the result of an end.
  name @9 :Text;
  text @10 :Text;  # The routing key of a start, or the reason of an end.
  callId @11 :UInt64;  # Random; it makes the idempotency key of a call or a compensation. 0: none.
  receiver @12 :Text;  # The queue of the activity that got a call, the name that a child was given, or the sender of a result.
  isRefusal @13 :Bool;
  isClosing @14 :Bool;
  resumesLosers @15 :Bool;
  served @16 :Served;  # Only the runs of workers have it.
  options @17 :Options;
  isRepeat @18 :Bool;  # An earlier attempt with the same key may have had its effect, so a refusal proves nothing.
  date @19 :Int64;     # The `due` of a start, or the `since` of an end. 0: none.
  dueOnClock @20 :Int64;
  digest @21 :UInt32;
  revision @22 :UInt16;
  note @23 :Text;
  isUnfinished @24 :Bool;  # The code has not run from this entry to its next wait.
  isHandled @25 :Bool;     # The step has failed only because its reply is missing or unusable.
  isException @26 :Bool;   # The error reply to the step quotes an exception.
  release @27 :UInt32;     # A hash of the release whose code has made the digest. 0: unknown.
  rank @28 :UInt32;        # step_spec describes these four.
  rules @29 :UInt8;
  unwinds @30 :Bool;
  isUndoneEarly @31 :Bool;
  isHeld @32 :Bool;        # The code gets this end only after the step's undo, by a second entry.
}

struct Options {  # Those of a start. 0 and an empty text mean that an option is not set.
  attempts @0 :UInt32;
  retryMin @1 :Int64;
  retryMax @2 :Int64;
  timeout @3 :Int64;
  heartbeatTimeout @4 :Int64;
  limit @5 :Text;
  limitKey @6 :Text;
  reuse @7 :UInt8;  # id_reuse
  until @8 :Int64;
  answers @9 :UInt32;
  refusal @10 :Text;
  undoneAt @11 :Int64 = -1;  # It replaces that of the run for a child that a reset has kept. -1: not set.
  delay @12 :Int64;
  isDetached @13 :Bool;
}

struct Served {
  jsonType @0 :Text;       # That of the entry's value.
  functionStep @1 :UInt32;  # The step at which the code has given the function to run. 0: it is a message.
  undoes @2 :UInt32;        # The step on whose outcome this compensation depends. 0: none.
  hasUndo @3 :Bool;
  attempts @4 :UInt32;
  retryMin @5 :Int64;
  retryMax @6 :Int64;
  timeout @7 :Int64;
}

struct Attempts {  # An entry of the map "attempts": the earlier attempts of a function.
  failed @0 :UInt32;
  lost @1 :UInt32;
  stopBy @2 :Int64;     # The lost ones were asked to stop by then, by the node's clock for durations. 0: none.
  hasOverdue @3 :Bool;  # One has timed out, and had not ended.
  crashes @4 :UInt32;   # These four decide about its isolation: see durable/calls/call.hpp.
  suspicion @5 :UInt32;
  failedTrials @6 :UInt32;
  trial @7 :Int64;
}

struct WorkerCall {  # An entry of the map "calls".
  caller @0 :Text;
  request @1 :Text;  # JSON
  idempotencyKey @2 :Text;
  attempts @3 :UInt32;  # Those that have failed.
  deadline @4 :Int64;   # 0: none.
  waitsForRetry @5 :Bool;  # No attempt is open.
  isCancelled @6 :Bool;
  isRecalled @7 :Bool;  # The queue has no attempt of the cancelled call left.
  properties @8 :Data;  # Those of the request, if it has options.
  progress @9 :Text;    # JSON
  timeoutAt @10 :Int64;     # These two end the open attempt, by the node's clock for durations. 0: never.
  heartbeatDue @11 :Int64;
  permit @12 :UInt8;  # 0: none; 1: the call waits for one; 2: its attempt has one.
  mayBeLost @13 :Bool;  # Its attempt was recalled after a loss of data, and the queue has not confirmed that yet.
  stopBy @14 :Int64;    # It is not 0 if a worker has lost or requeued an attempt.
}

struct LimitedCall {  # An entry of the map "limited": a call that has left its mailbox to wait for a permit.
  sequence @0 :UInt64;
  attempts @1 :UInt16;  # Those that have failed.
  idempotencyKey @2 :Text;
  exchange @3 :Text;
  routingKey @4 :Text;
  properties @5 :Data;
  body @6 :Data;
}

struct Heartbeat {  # An entry of the map "heartbeats": the last one of a step.
  at @0 :Int64;
  attempt @1 :UInt32;
  progress @2 :Text;  # JSON
}

# durable/outputs/output_log.hpp explains these three.

struct OutputHead {
  epoch @0 :UInt64;
  next @1 :UInt64;  # The number of the next chunk.
  size @2 :UInt64;  # Of all chunks, in bytes.
  trimmedNumber @3 :UInt64;  # These three describe the newest chunk that a limit has erased.
  trimmedTag @4 :UInt64;
  trimmedCount @5 :UInt32;
  hasTimer @6 :Bool;
}

struct OutputChunk {
  tag @0 :UInt64;
  at @1 :Int64;          # By the node's clock for durations.
  attempt @2 :UInt64;    # 0: the values are final.
  step @3 :UInt32;
  count @4 :UInt32;      # Of its values. 0: it retracts those of the attempt.
  continuations @5 :UInt64;
  values @6 :Data;       # Each is one line of JSON.
}

struct OutputWriter {
  token @0 :UInt64;
  outputs @1 :List(Text);
  attempts @2 :List(UInt64);  # Its number in each of these outputs.
}

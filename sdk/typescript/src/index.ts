export { actor } from './actors/actor.js';
export type { Actor, ActorDefinition, ActorOptions, Subscription } from './actors/actor-types.js';
export type { ListEntry } from './actors/lists.js';
export { type ActorMap, type MapOf, map, type PageOptions, type ReadonlyActorMap } from './actors/maps.js';
export type { Answer, Deferred, Envelope, ReminderTime, TimerTime, Turn, View } from './actors/turn.js';
export { checkActors, type StateCheckOptions, type StateSource } from './check/check-actors.js';
export { type CheckOptions, checkRuns, type RunSource } from './check/check-runs.js';
export type { DeployReport, Finding, VersionUse } from './check/report.js';
export type { IgnoredField, KindReport, LostField, StateReport } from './check/state-report.js';
export type { ActorLine, ImportFailure, ImportOptions, ImportReport } from './client/actor-import.js';
export type {
  ActorFailure,
  Actors,
  ExportOptions,
  ForgetOptions,
  PutOptions,
  StoredState,
  SweepOptions,
  SweepReport,
} from './client/actors.js';
export type { CallOptions, RequestOptions, SendOptions, WaitOptions } from './client/calls.js';
export type { Client, ClientOptions, FindOptions } from './client/client.js';
export type { Job, JobOptions, Jobs } from './client/jobs.js';
export type { LimitBounds, LimitDefinition, LimitOptions, LimitStatus, LimitSummary, Limits } from './client/limits.js';
export type { ListCount, ListFilter, ListOptions, ListPage, ListRow } from './client/lists.js';
export type { OutputEvent, OutputReader, ReadOptions } from './client/output-reader.js';
export type { ResetPlan, ResetStep, Run, RunDescription, RunState, StartedRun, StepDescription } from './client/run.js';
export type {
  ScheduleDefinition,
  ScheduleFiring,
  ScheduleOptions,
  ScheduleStatus,
  Schedules,
} from './client/schedules.js';
export type { PagingOptions, RunCount, RunFilter, RunPage, RunSummary, SearchState } from './client/search.js';
export type { StartOptions } from './client/starts.js';
export {
  allow,
  type CallToken,
  type RunRights,
  type TokenOptions,
  type TokenRule,
  type Tokens,
} from './client/tokens.js';
export type { Watch, WatchOptions } from './client/watch.js';
export { type ConnectOptions, connect } from './connect.js';
export type { DelayOptions } from './delay.js';
export type { Duration, Instant } from './duration.js';
export type { ErrorDetail } from './error-details.js';
export {
  type ErrorCode,
  PosthornError,
  Rejection,
  type RejectOptions,
  RetryError,
  type RetryOptions,
  reject,
  retry,
  StepError,
} from './errors.js';
export { remote } from './handles.js';
export type { Hook, HookInfo, HookOptions } from './hooks.js';
export type { JsonOf, Stored } from './json.js';
export type { LineSource } from './json-lines.js';
export type { Kind, KindOptions } from './kind.js';
export { type Output, type OutputOptions, output } from './output.js';
export type { Schema } from './schema.js';
export { type App, type ServeOptions, serve } from './serve.js';
export type { User } from './user.js';
export type { ConnectionOptions } from './wire/settings.js';
export type { WorkerOptions } from './worker/worker.js';
export { activity } from './workflows/activity.js';
export type { Activity, ActivitySettings } from './workflows/activity-types.js';
export type { Attributes } from './workflows/attributes.js';
export type {
  ActivityOptions,
  AttemptOptions,
  ChildOptions,
  RetryPolicy,
  StepContext,
  StepOptions,
  UndoContext,
  WorkflowContext,
} from './workflows/context.js';
export type { IdReuse } from './workflows/id-reuse.js';
export { type Signal, signal } from './workflows/signal.js';
export type { SignalStep, Step } from './workflows/step.js';
export { type Update, type UpdateRequest, update } from './workflows/update.js';
export { workflow } from './workflows/workflow.js';
export type { Workflow, WorkflowOptions } from './workflows/workflow-types.js';

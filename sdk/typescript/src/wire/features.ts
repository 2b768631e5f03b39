import { PosthornError } from '../errors.js';
import type { Item, Welcome } from './items.js';

const controls = 'workflow-controls';
export const deadlines = 'deadlines';
/** It covers delays, detached children, the delay of `retry`, lists, and the operations on stored states. */
export const release05 = 'release-0.5';
/** It covers users, call tokens, watches and outputs. */
export const live = 'live';

/** The features of the protocol that this package names in its `hello`. */
export const features = [controls, 'activities', 'wait-reasons'];

export function needsControls(call: Item): boolean {
  return call.do === 'control' || call.type === 'posthorn.start' || call.type === 'posthorn.reset';
}

/** Throws if the node is too old for workflows, schedules, limits and searches. */
export function checkControls(welcome: Welcome): void {
  checkFeature(welcome, controls);
}

/** Explains why an older node has refused a manifest. Returns any other error unchanged. */
export function explainRefusal(error: PosthornError): PosthornError {
  const isList = /'%[^']*' cannot be the name of an index/.test(error.message);
  if (!isList && !error.message.includes("'changesTombstones'")) return error;
  const what = isList ? 'lists need' : "'changesTombstones' needs";
  return new PosthornError(error.code, `${what} a newer node: upgrade posthornd (${error.message})`);
}

export function needsRelease05(call: Item): boolean {
  return call.do === 'control' && (call.op as string).startsWith('actors.');
}

export function needsLive(call: Item): boolean {
  return call.op === 'tokens.create' || call.user !== undefined;
}

export function checkFeature(welcome: Welcome, feature: string): void {
  if (welcome.features?.includes(feature)) return;
  throw new PosthornError('refused', lackOf(feature));
}

export function lackOf(feature: string): string {
  return `the node lacks the feature '${feature}': upgrade posthornd`;
}

/** Only its text tells a refused login from a refused service or a missing permission. */
export function isRefusedLogin(error: PosthornError): boolean {
  return error.message.startsWith('the login was refused');
}

import { PosthornError } from '../errors.js';
import type { Item, Welcome } from './items.js';

const controls = 'workflow-controls';

/** The features of the protocol that this package names in its `hello`. */
export const features = [controls, 'activities', 'wait-reasons'];

export function needsControls(call: Item): boolean {
  return call.do === 'control' || call.type === 'posthorn.start' || call.type === 'posthorn.reset';
}

/** Throws if the node is too old for workflows, schedules, limits and searches. */
export function checkControls(welcome: Welcome): void {
  if (welcome.features?.includes(controls)) return;
  throw new PosthornError('refused', `the node lacks the feature '${controls}': upgrade posthornd`);
}

// The check that a worker, a test node and the deploy check make once, at their start. See docs/services/code-check.md.

import { ActorKind } from '../actors/actor-kind.js';
import type { Kind } from '../kind.js';
import type { Log } from '../log.js';
import { ownKind } from '../own-kind.js';
import { withLine } from '../source-lines.js';
import { WorkflowKind } from '../workflows/workflow-kind.js';
import { HandlerRules } from './handler-rules.js';
import { WorkflowRules } from './workflow-rules.js';

interface Verdict {
  readonly mistakes: { text: string; line: string | undefined }[];
  readonly gaps: string[];
}

const verdicts = new WeakMap<object, Verdict>();

/** Returns the mistakes of each refused kind by its name. Logs the code that it could not check. */
export function checkCode(kinds: readonly Kind[], log: Log): Map<string, string> {
  const refusals = new Map<string, string>();
  for (const kind of kinds.map(ownKind)) {
    if (!(kind instanceof WorkflowKind || kind instanceof ActorKind)) continue;
    const subject = `the ${kind instanceof WorkflowKind ? 'workflow' : 'kind'} '${kind.name}'`;
    const all =
      kind instanceof WorkflowKind
        ? [verdictOf(kind.code, WorkflowRules)]
        : [...kind.messages.values(), ...kind.replies.values()].map(({ code }) => verdictOf(code, HandlerRules));
    const texts = all
      .flatMap(one => one.mistakes)
      .map(({ text, line }) => withLine(`${subject} is refused: ${text}`, line ?? kind.definedAt));
    if (texts.length > 0) refusals.set(kind.name, texts.join('\n'));
    for (const gap of new Set(all.flatMap(one => one.gaps)))
      log(withLine(`${subject} was not fully checked: ${gap}`, kind.definedAt));
  }
  return refusals;
}

function verdictOf(code: object, Rules: typeof WorkflowRules | typeof HandlerRules): Verdict {
  if (!verdicts.has(code)) {
    const rules = new Rules();
    try {
      rules.check(code);
    } catch (error) {
      // A limit of the check must not refuse a correct program.
      rules.gaps.add((error as Error).message);
    }
    const mistakes = [...rules.mistakes.values()].map(({ text, source, node }) => ({
      text,
      line: source.lineOf(node),
    }));
    verdicts.set(code, { mistakes, gaps: [...rules.gaps] });
  }
  return verdicts.get(code)!;
}

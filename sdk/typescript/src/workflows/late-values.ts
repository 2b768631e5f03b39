// A compensation runs in a replay that ends when the code first waits after its registration.
// This part of the replay check finds the variables that it reads, and that the workflow fills only later.

import { lineOfCaller, type UserFunction, withDeepStack } from '../source-lines.js';
import { CapturedValues } from './captured-values.js';
import type { Execution } from './execution.js';

interface Compensation {
  readonly code: UserFunction;
  readonly trace: Error;
  /** The values that it would see. */
  values?: CapturedValues;
}

/** Each replay reads the variables again, so only the first compensations of a run are examined. */
const examinedMax = 16;

export class LateValues {
  readonly #all: Compensation[] = [];

  /** The mistakes are reported to `execution`. */
  constructor(private readonly execution: Execution) {}

  add(code: UserFunction): void {
    if (this.#all.length < examinedMax) this.#all.push({ code, trace: withDeepStack(() => new Error()) });
  }

  beforeEvent(): void {
    for (const one of this.#all) one.values ??= this.#read(one.code);
  }

  report(): void {
    for (const { code, trace, values } of this.#all) {
      if (!values?.hasBlank) continue;
      const path = values.differences(this.#read(code)).find(values.isBlank, values);
      if (!path) continue;
      const name = [path.variable, ...path.fields].join('.');
      this.execution.refuse(
        `a compensation reads '${name}', which the workflow fills later, so it would see no value. Use the \`result\` of an \`undo\`, or register it afterwards`,
        lineOfCaller(trace),
      );
    }
  }

  #read(code: UserFunction): CapturedValues {
    return new CapturedValues(code, this.execution.program.code);
  }
}

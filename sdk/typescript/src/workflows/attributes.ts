import { checkText } from '../arguments.js';

/** Values by which runs can be searched. `null` erases one. */
export type Attributes = Readonly<Record<string, string | null>>;

const valueSizeMax = 200;

/** Only the node can check their number, because attributes outlive `continueAsNew`. */
export function checkAttributes(attributes: Attributes): void {
  if (typeof attributes !== 'object' || attributes === null || Symbol.iterator in attributes)
    throw new TypeError("the attributes must be an object such as { customer: 'anna' }");
  for (const [name, value] of Object.entries(attributes)) {
    if (!/^[\w.-]{1,32}$/.test(name))
      throw new TypeError(`invalid attribute name '${name}': use 1 to 32 letters, digits, '_', '.' or '-'`);
    if (value !== null) checkText(value, `the attribute '${name}'`, valueSizeMax);
  }
}

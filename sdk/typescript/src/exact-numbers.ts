// Finds numbers in JSON that have more digits than a JavaScript number holds. Other languages write them.

/** Every number of up to 15 digits survives. */
const longNumber = /[\d.]{16}/;
const tokens = /\\.|"|\d[\d.eE+-]*/g;
const precisionMax = 100;

/** `json` must be valid. */
export function losesDigits(json: string): boolean {
  if (!longNumber.test(json)) return false;
  let isInString = false;
  for (const [token] of json.matchAll(tokens)) {
    if (token === '"') isInString = !isInString;
    else if (!isInString && token.length > 15 && !isExact(token)) return true;
  }
  return false;
}

/** A sender may write a double with the fewest digits, or rounded to a fixed number of them, as in 0.10000000000000001. */
function isExact(literal: string): boolean {
  const value = Number(literal);
  const digits = digitsOf(literal);
  if (digits === digitsOf(String(value))) return true;
  return digits.length <= precisionMax && digits === digitsOf(value.toPrecision(digits.length));
}

function digitsOf(literal: string): string {
  const digits = literal.split(/e/i, 1)[0]!.replace('.', '');
  let end = digits.length;
  while (digits[end - 1] === '0') end--;
  return digits.slice(0, end).replace(/^0+/, '');
}

// Reads JSON without rounding its numbers. JSON.stringify writes such a value with the same digits.

const { rawJSON, isRawJSON } = JSON as { rawJSON?(text: string): object; isRawJSON?(value: unknown): boolean };

export const isLongInteger = (value: unknown): boolean => !!isRawJSON?.(value);

/** A worker may read a decimal with more digits than a double has. */
export const keepDecimal = (value: unknown, source = ''): unknown =>
  typeof value === 'number' && /(\d\.?){16}/.test(source) && source !== String(value) ? rawJSON!(source) : value;

/** `convert` gets each integer beyond 53 bits, with its digits unless the browser is too old to pass them. */
function parse(text: string, convert: (rounded: number, digits?: string) => unknown, keepsDecimals = false): unknown {
  return JSON.parse(text, (_, value, context?: { source: string }) => {
    if (Number.isInteger(value) && !Number.isSafeInteger(value) && !/[.e]/i.test(context?.source ?? ''))
      return convert(value, context?.source);
    return keepsDecimals ? keepDecimal(value, context?.source) : value;
  });
}

export const parseReply = (text: string): unknown =>
  parse(text, (rounded, digits) => (digits ? rawJSON!(digits) : rounded));

/** Cap'n Proto takes a long integer as a string, and a worker in JSON as a number. Throws instead of rounding. */
export const parseInput = (text: string, isForJson: boolean | undefined): unknown =>
  parse(
    text,
    (_, digits) => {
      if (!digits) throw new RangeError('This browser would round an integer beyond 53 bits');
      if (BigInt(digits) < -(2n ** 63n) || BigInt(digits) >= 2n ** 64n)
        throw new RangeError(`${digits} does not fit into 64 bits`);
      return isForJson ? rawJSON!(digits) : digits;
    },
    isForJson,
  );

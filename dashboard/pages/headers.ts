/** Headers as lines of `name: value`. What reads as JSON is that: a number, true, a list. */
export function headersOf(text: string): Record<string, unknown> {
  const headers: Record<string, unknown> = {};
  for (const line of text.split('\n').filter(one => one.trim())) {
    const at = line.indexOf(':');
    if (at < 1) throw new Error(`“${line.trim()}” is not a valid header: write name: value`);
    const value = line.slice(at + 1).trim();
    try {
      headers[line.slice(0, at).trim()] = JSON.parse(value);
    } catch {
      headers[line.slice(0, at).trim()] = value;
    }
  }
  return headers;
}

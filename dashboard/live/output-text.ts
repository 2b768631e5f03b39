// The newest values of an output as one text. Strings are joined, and any other value is a line of JSON.

export type OutputEvent =
  | { type: 'value'; cursor: string; attempt: number; value: unknown }
  | { type: 'retract'; cursor: string; attempt: number }
  | { type: 'reset'; cursor: string }
  | { type: 'end'; cursor: string; state: string };

export class OutputText {
  /** True if older values were dropped to stay within `lengthMax`. */
  isCut = false;
  private pieces: { attempt: number; text: string; isLine: boolean }[] = [];
  private length = 0;

  constructor(private readonly lengthMax = 50_000) {}

  apply(event: OutputEvent): void {
    if (event.type === 'value') this.append(event.attempt, event.value);
    else if (event.type !== 'end') {
      this.pieces = this.pieces.filter(one => event.type === 'retract' && one.attempt !== event.attempt);
      this.length = this.pieces.reduce((sum, one) => sum + one.text.length, 0);
      this.isCut &&= event.type === 'retract';
    }
  }

  get text(): string {
    let isInLine = false;
    return this.pieces
      .map(({ text, isLine }) => {
        const gap = isLine && isInLine ? '\n' : '';
        isInLine = !text.endsWith('\n');
        return gap + text;
      })
      .join('');
  }

  private append(attempt: number, value: unknown): void {
    const isLine = typeof value !== 'string';
    const text = isLine ? `${JSON.stringify(value)}\n` : value;
    if (!text) return;
    this.pieces.push({ attempt, text, isLine });
    this.length += text.length;
    while (this.length > this.lengthMax) {
      const oldest = this.pieces[0]!;
      // Only a value that is too long by itself is cut in the middle.
      const dropped = this.pieces.length > 1 ? oldest.text.length : this.length - this.lengthMax;
      oldest.text = oldest.text.slice(dropped);
      if (!oldest.text) this.pieces.shift();
      this.length -= dropped;
      this.isCut = true;
    }
  }
}

// The outputs of a run, as they grow.

import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { useOutput } from '../live/output';
import { printableText, shortened } from '../parts/words';

/** A browser has six connections to one host, and each open output takes one. */
const openMax = 3;

interface Props {
  kind: string;
  id: string;
  /** Changes when a run that had ended may write again. */
  generation: string;
}

function Output(props: Props & { name: string; isOpen: boolean; toggle(): void }) {
  const { kind, id, name, isOpen } = props;
  const path = ['', 'actors', kind, id, 'outputs', name].map(encodeURIComponent).join('/');
  const { values, hasEnded, note } = useOutput(path, props.generation, isOpen);
  const text = isOpen ? values.text : '';
  const box = useRef<HTMLPreElement>(null);
  // The box follows the end of the text, unless the user has scrolled up.
  const old = box.current;
  const isAtEnd = !old || old.scrollHeight - old.scrollTop - old.clientHeight < 8;
  useLayoutEffect(() => {
    if (isAtEnd) box.current?.scrollTo(0, box.current.scrollHeight);
  }, [text]);
  const toggle = (event: Event) => {
    event.preventDefault();
    props.toggle();
  };
  const remark =
    note || (values.isCut ? 'Older values are not shown.' : !text && (hasEnded ? 'Empty.' : 'Empty so far.'));
  return (
    <details class="stack output" open={isOpen}>
      {/* biome-ignore lint/a11y/noStaticElementInteractions: a summary is a control. */}
      <summary onClick={toggle}>Output {shortened(name)}</summary>
      {remark && <p class="muted">{remark}</p>}
      {text && (
        // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it.
        <pre ref={box} tabIndex={0}>
          {printableText(text)}
        </pre>
      )}
    </details>
  );
}

export function Outputs({ names, ...run }: Props & { names: string[] }) {
  const [open, setOpen] = useState(names.slice(0, openMax));
  const toggle = (name: string) =>
    setOpen(open.includes(name) ? open.filter(one => one !== name) : [...open, name].slice(-openMax));
  return (
    <>
      {names.map(name => (
        <Output key={name} {...run} name={name} isOpen={open.includes(name)} toggle={() => toggle(name)} />
      ))}
    </>
  );
}

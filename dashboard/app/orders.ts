// The palette leads to a page with `?do=NAME`, and the page opens the sheet of that name. Anybody can send such a link, so it
// never does more than to ask.

import { useEffect } from 'preact/hooks';
import { address, setQuery } from './router';

export function useOrder(sheets: Record<string, (() => void) | false>): void {
  const name = address.value.query.get('do') ?? '';
  const open = Object.hasOwn(sheets, name) && sheets[name];
  useEffect(() => {
    if (!open) return;
    setQuery({ do: null });
    open();
  }, [name, !open]);
}

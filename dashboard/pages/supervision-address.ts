// Where one is on the page stands in the address, so that it can be sent to somebody.

import { setQuery } from '../app/router';
import { localPath, type Supervisor } from '../picture/tree';

/** Opens the panel of an actor, or closes it. */
export const choose = (path: string | null): void => setQuery({ actor: path }, path ? 'push' : 'replace');

/** A link to what is in a supervisor. */
export const levelOf = (group: Supervisor): string =>
  group.parent ? `/supervision?${new URLSearchParams({ at: localPath(group.path) })}` : '/supervision';

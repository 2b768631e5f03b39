import { createHash } from 'node:crypto';
import { checkString } from '../arguments.js';
import type { Kind } from '../kind.js';
import { type DefinedKind, ownKind } from '../own-kind.js';
import { hasPromiseHooks } from '../promise-hooks.js';
import { WorkflowKind } from '../workflows/workflow-kind.js';
import { releaseOf } from './release.js';

export interface ServiceOptions {
  /** The name of this version of the code. Default: `POSTHORN_RELEASE`, or a hash of the program's files. */
  release?: string;
  /** The number of shards in a cluster. */
  shards?: number;
  /** The number of nodes that store each shard. */
  replicas?: number;
  /** The only users whose call tokens may call the service. Default: the users with configure and read on `KIND/`. */
  tokenIssuers?: readonly string[];
}

function withTokenIssuers(kind: { options?: object }, users: readonly string[] | undefined): object {
  if (users === undefined) return kind;
  if (!Array.isArray(users)) throw new TypeError("'tokenIssuers' must be an array of user names");
  const tokenIssuers = users.map(name => checkString(name, 'a token issuer'));
  return { ...kind, options: { ...kind.options, tokenIssuers } };
}

/** The kinds that a worker serves, and the manifest that tells the node about them. */
export class Service {
  readonly release: string;
  /** The histories of runs record it. It is never 0. */
  readonly releaseHash: number;
  readonly manifest: object;
  readonly #kinds = new Map<string, DefinedKind>();

  constructor(
    readonly name: string,
    kinds: readonly Kind[],
    { release, shards, replicas, tokenIssuers }: ServiceOptions,
  ) {
    for (const given of kinds) {
      const kind = ownKind(given);
      if (!kind) {
        throw new TypeError(`'${given?.name}' cannot be served: it was not made by actor(), workflow() or activity()`);
      }
      if (kind instanceof WorkflowKind && !hasPromiseHooks())
        throw new Error(`the workflow '${kind.name}' needs Node.js: this runtime lacks the promise hooks of V8`);
      if (this.#kinds.has(kind.name)) throw new TypeError(`the service '${name}' has two kinds named '${kind.name}'`);
      this.#kinds.set(kind.name, kind);
    }
    const all = [...this.#kinds.values()];
    const contents = {
      service: checkString(name, 'the name of a service'),
      shards,
      replicas,
      kinds: all.map(kind => withTokenIssuers(kind.manifest(), tokenIssuers)),
    };
    const files = [process.argv[1], ...all.map(kind => kind.definedAt?.replace(/:\d+:\d+$/, ''))];
    this.release =
      release ??
      (process.env.POSTHORN_RELEASE ||
        releaseOf(
          contents,
          files.filter(file => file !== undefined),
        ));
    this.releaseHash = createHash('sha256').update(String(this.release)).digest().readUInt32BE() || 1;
    this.manifest = { ...contents, release: this.release };
  }

  kindOf(actor: string): DefinedKind | undefined {
    return this.#kinds.get(actor.slice(0, actor.indexOf('/')));
  }
}

import dns from 'node:dns';
import type { LookupFunction } from 'node:net';

/** Returns the options of a socket that tries all addresses of its host, and begins at the given one. */
export function addressOptions(firstAddress: number): object {
  const lookup: LookupFunction = (host, options, done) =>
    dns.lookup(host, { ...options, all: true }, (error, found) => {
      if (error) return done(error, []);
      const first = firstAddress % found.length;
      if (options.all) done(null, [...found.slice(first), ...found.slice(0, first)]);
      else done(null, found[first]!.address, found[first]!.family);
    });
  // Node.js abandons an attempt when it starts the next, and its default of 250 ms is less than a long round trip.
  return { lookup, autoSelectFamily: true, autoSelectFamilyAttemptTimeout: 1000 };
}

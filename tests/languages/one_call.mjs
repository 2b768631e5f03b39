// It does what one_call.py does.
//
// usage: node one_call.mjs ACTOR SECONDS
import { once } from 'node:events';
import { connect, remote } from 'posthorn';

const [kind, id] = process.argv[2].split('/');
const timeout = `${process.argv[3]}s`;
const client = await connect();
console.log('ready');
await once(process.stdin, 'data');
try {
  const { count } = await client.call(remote(kind), id).add({}, { timeout });
  console.log(String(count));
} catch (error) {
  if (error.code !== 'timeout') throw error;
  console.log('timeout');
}
await client.close();

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { barHeight, countByTime, downAt, flagsOf, type Happening, playOn, ticksOf } from '../picture/past';

let number = 0;
const at = (when: number, kind: string, path = '/a', more: Partial<Happening> = {}): Happening => ({
  number: ++number,
  at: when,
  kind,
  path,
  reason: 'no',
  restarts: 0,
  ...more,
});

test('failures and new starts are counted apart; the first start is none', () => {
  const happenings = [at(5, 'started'), at(15, 'failed'), at(16, 'failed', '/b', { count: 3 }), at(17, 'restarted')];
  assert.deepEqual(countByTime(happenings, { from: 0, until: 20 }, 2), [
    { failed: 0, again: 0 },
    { failed: 4, again: 1 },
  ]);
});

test('who was down at a moment', () => {
  const happenings = [at(10, 'failed', '/a'), at(20, 'restarted', '/a'), at(30, 'gave_up', '/b')];
  assert.deepEqual([...downAt(happenings, 9).keys()], []);
  assert.deepEqual([...downAt(happenings, 15).keys()], ['/a']);
  assert.deepEqual([...downAt(happenings, 35).keys()], ['/b']);
});

test('a node that starts again has nobody down, and before that it had', () => {
  const happenings = [at(10, 'gave_up', '/user/x'), at(50, 'started', '/journal')];
  assert.deepEqual([...downAt(happenings, 40).keys()], ['/user/x']);
  assert.deepEqual([...downAt(happenings, 60).keys()], []);
});

test('one failure is seen beside a thousand', () => {
  assert.equal(barHeight(0, 20), 0);
  assert(barHeight(1, 20) >= 3);
  assert.equal(barHeight(1000, 20), 20);
});

test('a storm has one name, whatever differs between its failures', () => {
  const storm = Array.from({ length: 41 }, (_, i) =>
    at(1000 + i, 'failed', `/a/${i}`, { reason: `lost after ${i} ms` }),
  );
  const flags = flagsOf([...storm, at(5000, 'gave_up', '/b')], { from: 0, until: 10_000 }, path => path.slice(1));
  assert.deepEqual(
    flags.map(flag => flag.text),
    ['lost after … ms: 41 times', 'b failed permanently'],
  );
});

test('a replay skips what is quiet', () => {
  const happenings = [at(100_000, 'failed')];
  assert.equal(playOn(happenings, 1000, 100), 99_500);
  assert.equal(playOn(happenings, 99_500, 100), 99_600);
  assert.equal(playOn(happenings, 100_000, 100), 100_100);
});

test('there is a handful of times below the line, at whole minutes', () => {
  for (const minutes of [15, 60, 1440, 20_000]) {
    const until = Date.UTC(2026, 0, 2, 3, 4, 5);
    const ticks = ticksOf({ from: until - minutes * 60_000, until });
    assert(ticks.length >= 2 && ticks.length <= 7, `${minutes} min: ${ticks.length}`);
    assert(ticks.every(tick => tick % 60_000 === 0));
  }
});

test('who fails again and again is down in between, too', () => {
  const again = (when: number, reason: string) => [
    at(when, 'failed', '/c', { reason }),
    at(when + 1, 'restarted', '/c'),
  ];
  const happenings = [...again(10, 'order 7'), ...again(100, 'order 8'), ...again(500, 'another reason')];
  assert.deepEqual([...downAt(happenings, 50).keys()], ['/c']);
  assert.deepEqual([...downAt(happenings, 300).keys()], []);
});

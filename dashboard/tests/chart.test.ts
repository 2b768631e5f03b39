import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nearest, pathsOf, timeTicks, valueTicks } from '../parts/chart';

test('the ticks of values are round integers', () => {
  assert.deepEqual(valueTicks(1, 5), [0, 1]);
  assert.deepEqual(valueTicks(150, 4), [0, 50, 100, 150]);
  assert.deepEqual(valueTicks(3e6, 2.6), [0, 2e6]);
});

test('the ticks of times are round on the local clock', () => {
  const hour = 3_600_000;
  assert.deepEqual(timeTicks(1000, 61_000, 3, 0), [30_000, 60_000]);
  assert.deepEqual(timeTicks(0, 24 * hour, 2, 5.5 * hour), [6.5 * hour, 18.5 * hour]);
  assert.deepEqual(timeTicks(1000, 61_000, 0.01, 0), []);
});

test('a gap interrupts a line and its area, and a value between two gaps is a dot', () => {
  assert.deepEqual(pathsOf([0, 1, 2, 3, 4, 5, 6], [5, 0, null, 7, null, 1, 2], 9), {
    line: 'M0 5L1 0M5 1L6 2',
    area: 'M0 9V5L1 0V9ZM5 9V1L6 2V9Z',
    dots: 'M3 7h0',
  });
});

test('the pointer selects the nearest time', () => {
  assert.deepEqual(
    [-5, 14, 16, 99].map(at => nearest([0, 10, 20], at)),
    [0, 1, 2, 2],
  );
});

test('a line is broken where the node recorded nothing', () => {
  assert.equal(pathsOf([0, 1, 5, 6], [1, 2, 3, 4], 9, 2).line, 'M0 1L1 2M5 3L6 4');
});

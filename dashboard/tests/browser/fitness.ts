// The tests of all pages see most of them empty. This checks one as it is now, with whatever a test has put on it.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import type { Page } from 'playwright-core';

export const markup = '<img src=x onerror=alert(1)>';

function tooWide(page: Page): Promise<string[]> {
  return page.evaluate(() =>
    [...document.querySelectorAll('main, main *')]
      .filter(one => one.matches('.table .head') || one.getBoundingClientRect().left + one.scrollWidth > 390)
      .map(one => one.outerHTML.slice(0, 120)),
  );
}

/** No name has become an element, axe finds nothing, and nothing scrolls sideways at 390 px. */
export async function checkFitness(page: Page): Promise<void> {
  assert.equal(await page.locator('img').count(), 0);
  await page.evaluate(`${await readFile(process.env.AXE ?? 'node_modules/axe-core/axe.min.js', 'utf8')}; undefined`);
  const found = await page.evaluate<{ id: string; nodes: { html: string }[] }[]>(
    `axe.run(document, { resultTypes: ['violations'], preload: false }).then(all => all.violations)`,
  );
  assert.deepEqual(
    found.map(one => `${one.id}: ${one.nodes[0]?.html}`),
    [],
  );
  const before = page.viewportSize()!;
  await page.setViewportSize({ width: 390, height: 844 });
  await page
    .waitForFunction(
      () => !document.querySelector('.table .head') && document.querySelector('main')!.scrollWidth <= 390,
    )
    .catch(async () => assert.fail(`the page is wider than 390 px: ${(await tooWide(page)).join('\n')}`));
  await page.setViewportSize(before);
}

// Helpers for tests of the page Flow.

import type { Page } from 'playwright-core';
import { until } from './node';

export const boxOf = (page: Page, title: string) =>
  page.locator('.flow-map .flow-box').filter({ has: page.getByText(title, { exact: true }) });
export const entryOf = (page: Page, title: string) =>
  page.locator('.flow-list .flow-box').filter({ has: page.getByRole('link', { name: title, exact: true }) });

/** Waits, and may send traffic, until the entry in the list has a line with a rate above 0. */
export async function untilRate(page: Page, title: string, line: string, send?: () => Promise<unknown>): Promise<void> {
  await until(async () => {
    await send?.();
    const lines = await entryOf(page, title).getByRole('listitem').allInnerTexts();
    return lines.some(text => text.endsWith(`/s ${line}`) && !text.startsWith('0/s'));
  });
}

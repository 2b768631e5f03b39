// Helpers for tests that look at the picture of the supervision tree.

import type { Page } from 'playwright-core';
import { type LookOptions, look } from './node';
import { type Shop, shopProgram } from './shop';

export const withShop = {
  skip: shopProgram ? false : 'POSTHORN_SHOP does not say where tests/dashboard/shop.cpp was built',
};

export const firstDrawing = (page: Page) => page.waitForFunction(() => document.querySelector('.picture [data-drawn]'));

export async function see(
  shop: Pick<Shop, 'address'>,
  path = '/supervision',
  options: LookOptions = {},
): Promise<Page> {
  const { page } = await look(shop, path, options);
  await firstDrawing(page);
  return page;
}

export const drawn = (page: Page): Promise<number> =>
  page.evaluate(() => Number(document.querySelector<HTMLElement>('.picture canvas')?.dataset.drawn ?? 0));
export const card = (page: Page, text: string | RegExp) => page.locator('.reasons button').filter({ hasText: text });
export const panel = (page: Page) => page.locator('aside.actor');

/** The size of what is amber right of the boxes, in pixels: of a single mark, then. */
export const markSize = (page: Page): Promise<number[]> =>
  page.evaluate(() => {
    const canvas = document.querySelector<HTMLCanvasElement>('.picture canvas')!;
    const left = Math.round(canvas.width * 0.3);
    const { data, width, height } = canvas.getContext('2d')!.getImageData(left, 0, canvas.width - left, canvas.height);
    const xs: number[] = [];
    const ys: number[] = [];
    for (let i = 0; i < width * height; i++) {
      if (data[4 * i]! - data[4 * i + 2]! > 60) {
        xs.push(i % width);
        ys.push(Math.floor(i / width));
      }
    }
    const extent = (all: number[]) => (all.length ? Math.max(...all) - Math.min(...all) + 1 : 0);
    return [extent(xs), extent(ys)];
  });

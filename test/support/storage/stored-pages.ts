/** Reads the tree pages in a store, so that a test can check that it has created write buffers. */

import { generationRange, KIND_PAGE } from "../../../node/engine/format/key-codec.ts";
import type { Store } from "../../../node/engine/store/store.ts";
import { BUFFER } from "../../../node/engine/trees/buffer-page.ts";

export async function readPages(store: Store, generation: number): Promise<{ key: Buffer; value: Buffer }[]> {
  const iterator = store.iterate(generationRange(generation));
  const pages = [];
  for (let some = await iterator.next(1000); some.length > 0; some = await iterator.next(1000)) {
    pages.push(...some.filter(({ key }) => key[8] === KIND_PAGE));
  }
  await iterator.close();
  return pages;
}

export function countBuffers(pages: readonly { readonly value: Buffer }[]): number {
  return pages.filter(({ value }) => value[0] === BUFFER).length;
}

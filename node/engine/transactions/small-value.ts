/**
 * Lets a command load all pages of a small, uncached collection in one read.
 * That is cheap, because they are adjacent in the database.
 * Otherwise a ZADD would miss four pages in turn, and would wait for the disk and restart for each of them.
 */

import { readU48 } from "../../base/bytes/bytes.ts";
import { descriptorsOffset, isRecordTree, recordPayloadStart, recordType } from "../format/record-format.ts";
import type { PageNumber, TreeId, View } from "../transaction.ts";
import { DESCRIPTOR_BYTES, treeLastPage, treeRoot } from "../trees/tree-pages.ts";

/**
 * A value that has allocated more page numbers than this is read page by page.
 * A sorted set of 300 short members has about ten pages.
 */
const SMALL_VALUE_PAGES = 12;

export interface PageAddress {
  readonly tree: TreeId;
  readonly page: PageNumber;
}

/**
 * Returns the further pages to load together with `missed`, given the record that owns it.
 * If the value is small and `missed` is a root page, these are all its other pages, possibly including deleted pages.
 * Every command reads a root, so if a root is not cached, the rest probably is not either. In other cases the result is empty.
 */
export function findPagesToReadWith(missed: PageAddress, { buf, start, end }: View): PageAddress[] {
  if (!isRecordTree(buf, start)) return [];
  const pages: PageAddress[] = [];
  let pageCount = 0;
  let isRootMissed = false;
  const first = recordPayloadStart(buf, start) + descriptorsOffset(recordType(buf, start));
  for (let at = first; at + DESCRIPTOR_BYTES <= end; at += DESCRIPTOR_BYTES) {
    const tree = readU48(buf, at);
    const lastPage = treeLastPage(buf, at);
    pageCount += lastPage;
    if (pageCount > SMALL_VALUE_PAGES) return [];
    isRootMissed ||= tree === missed.tree && treeRoot(buf, at) === missed.page;
    for (let page = 1; page <= lastPage; page++) {
      if (tree !== missed.tree || page !== missed.page) pages.push({ tree, page });
    }
  }
  return isRootMissed ? pages : [];
}

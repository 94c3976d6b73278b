/**
 * Chooses the pages that are read together when a small collection is not cached. Page by page, a ZADD would wait for the
 * disk four times and start again after each wait. The pages of one value are neighbours in the database.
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
 * Returns a record's other pages if the record is small and `missed` is one of its roots.
 * Every command reads a root, so the rest of the value is probably not cached either.
 * The result may include deleted pages.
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

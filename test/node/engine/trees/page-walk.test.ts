import { expect, test } from "vitest";
import { View } from "../../../../node/engine/transaction.ts";
import { ByteTree } from "../../../../node/engine/trees/byte-tree.ts";
import { walkPages } from "../../../../node/engine/trees/page-walk.ts";
import { DESCRIPTOR_BYTES } from "../../../../node/engine/trees/tree-pages.ts";
import { MapTransaction } from "../../../support/storage/map-transaction.ts";

test("walkPages yields each stored page of a sparse three-level tree exactly once", () => {
  const [tx, tree, buf] = [new MapTransaction(), new ByteTree(), Buffer.alloc(DESCRIPTOR_BYTES)];
  const bytes = Buffer.from(Uint32Array.from({ length: 200_000 }, (_, i) => i).buffer);
  tx.begin();
  tree.create(tx);
  tree.append(bytes, 0, bytes.length);
  tree.extend(100 * bytes.length);
  tree.append(bytes, 0, 10);
  tree.writeDescriptor(buf, 0);
  tx.commit();
  expect(tree.height).toBe(2);
  tx.begin();
  const page = new View();
  const walked = Array.from(walkPages(tx, { buf, at: 0 }, page), () => page.buf.toString("hex", page.start, page.end));
  expect(walked.sort()).toEqual(Array.from(tx.pages.values(), (stored) => stored.toString("hex")).sort());
});

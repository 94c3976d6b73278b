import assert from "node:assert/strict";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { Prng } from "../../../../node/base/prng.ts";
import { finishSteps } from "../../../../node/base/steps.ts";
import { View } from "../../../../node/engine/transaction.ts";
import { BUFFER } from "../../../../node/engine/trees/buffer-page.ts";
import { BufferedCursor } from "../../../../node/engine/trees/buffered-cursor.ts";
import { BufferedTree } from "../../../../node/engine/trees/buffered-tree.ts";
import { treeLastPage } from "../../../../node/engine/trees/tree-pages.ts";
import { budget } from "../../../support/random-budget.ts";
import { StoredTree } from "../../../support/storage/stored-tree.ts";
import { checkTree } from "../../../support/storage/tree-invariants.ts";

const textOf = (view: View) => view.buf.toString("latin1", view.start, view.end);
const bytesOf = (text: string) => Buffer.from(text, "latin1");

/** A `BufferedTree` with a map as its model. With few `hashBits`, many keys share a hash. */
class Scene {
  readonly stored: StoredTree<BufferedTree>;
  readonly model = new Map<string, string>();
  readonly #hashBits: number;
  #writeCount = 0;

  constructor({ hashBits = 32, overwriteBytes = 0, missEverything = false, mayBuffer = true } = {}) {
    this.stored = new StoredTree(new BufferedTree({ insertBytes: 0, overwriteBytes }), missEverything);
    this.stored.tree.mayBuffer = mayBuffer;
    this.#hashBits = hashBits;
  }

  keyOf(n: number): Buffer {
    const key = bytesOf(`....${n}`);
    key.writeUInt32BE(new Prng(n).nextUint32() >>> (32 - this.#hashBits));
    return key;
  }

  put(numbers: readonly number[], length: number, isRun = false): void {
    const value = Buffer.alloc(length, `${this.#writeCount++},`);
    const keys = numbers.map((n) => this.keyOf(n));
    const areNew = this.stored.run((tree) => {
      if (isRun) tree.beginRun();
      return keys.map((key) => tree.put(key, 0, key.length, value, 0, length));
    });
    for (const [i, key] of keys.entries()) {
      assert.equal(areNew[i], !this.model.has(key.toString("latin1")));
      this.model.set(key.toString("latin1"), value.toString("latin1"));
    }
  }

  add(n: number): void {
    const key = this.keyOf(n);
    const isNew = this.stored.run((tree) => tree.add(key, 0, key.length));
    assert.equal(isNew, !this.model.has(key.toString("latin1")));
    if (isNew) this.model.set(key.toString("latin1"), "");
    else assert.equal(this.stored.tx.lastChanges.size, 0);
  }

  replace(n: number): void {
    const key = this.keyOf(n);
    const old = this.model.get(key.toString("latin1"));
    const value = Buffer.alloc(old?.length ?? 0, `${this.#writeCount++};`);
    this.stored.run((tree) => {
      const out = new View();
      assert.equal(tree.get(key, 0, key.length, out) ? textOf(out) : undefined, old);
      assert.ok(old === undefined || tree.replaceFound(value, 0, value.length));
    });
    if (old !== undefined) this.model.set(key.toString("latin1"), value.toString("latin1"));
  }

  delete(key: Buffer): void {
    const wasThere = this.stored.run((tree) => tree.delete(key, 0, key.length));
    assert.equal(wasThere, this.model.delete(key.toString("latin1")));
    if (!wasThere) assert.equal(this.stored.tx.lastChanges.size, 0);
  }

  /** Deletes the keys with `deleteFrom`, and returns the number of calls. */
  deleteSorted(names: readonly string[]): number {
    const sorted = [...new Set(names)].sort();
    const offsets = [0];
    for (const name of sorted) offsets.push((offsets.at(-1) ?? 0) + name.length);
    const startOf = (i: number) => offsets[i] as number;
    const keys = { count: sorted.length, buf: bytesOf(sorted.join("")), startOf, endOf: (i: number) => startOf(i + 1) };
    let callCount = 0;
    for (let next = 0; next < keys.count; callCount++) next = this.stored.run((tree) => tree.deleteFrom(keys, next));
    for (const name of sorted) this.model.delete(name);
    assert.equal(this.stored.tree.count, this.model.size);
    return callCount;
  }

  check(random: Prng): void {
    checkTree(this.stored.tx, this.stored.tree);
    const sorted = [...this.model.keys()].sort();
    const expected = (from: number, count: number) =>
      sorted.slice(from, from + count).map((key) => key + this.model.get(key));
    const walk = (count: number, seek: (cursor: BufferedCursor, tree: BufferedTree) => boolean) =>
      this.stored.run((tree) => {
        const [cursor, found] = [new BufferedCursor(), [] as string[]];
        for (let more = seek(cursor, tree); more && found.length < count; more = cursor.next()) {
          found.push(textOf(cursor.key) + textOf(cursor.value));
        }
        return found;
      });
    for (let rank = 0; rank <= sorted.length; rank += 1 + random.nextBelow(25)) {
      assert.deepEqual(
        walk(30, (cursor, tree) => cursor.seekRank(tree, rank)),
        expected(rank, 30),
      );
      const hash = this.keyOf(random.nextBelow(6000)).toString("latin1", 0, 4);
      const first = sorted.findLastIndex((key) => key < hash) + 1;
      assert.deepEqual(
        walk(3, (cursor, tree) => cursor.seekKey(tree, bytesOf(hash), 0, 4)),
        expected(first, 3),
      );
    }
  }

  get bufferCount(): number {
    return [...this.stored.tx.pages.values()].filter((page) => page[0] === BUFFER).length;
  }

  get storedBytes(): number {
    return this.stored.tx.pages.values().reduce((sum, page) => sum + page.length, 0);
  }
}

const range = (count: number, from = 0) => Array.from({ length: count }, (_, i) => from + i);

function stir(scene: Scene, random: Prng, deletedShare: number): void {
  const n = random.nextBelow(5000);
  const dice = random.nextBelow(1000);
  if (random.nextBelow(100) < 100 * deletedShare) scene.delete(scene.keyOf(n));
  else if (dice < 100) scene.add(n);
  else if (dice < 300) scene.replace(n);
  else if (dice < 303) scene.put([n], random.nextBelow(9000));
  else if (dice < 320) scene.put(range(12, n), 150, true);
  else scene.put([n], dice < 700 ? 150 : random.nextBelow(300));
}

test("a tree with write buffers behaves like a sorted map as it grows, changes and is emptied", async () => {
  const settings = fc.record({
    seed: fc.nat(),
    hashBits: fc.constantFrom(32, 19, 16, 13),
    overwriteBytes: fc.constantFrom(0, 0, 400_000, 1e9),
    missEverything: fc.constantFrom(false, false, true),
  });
  const property = fc.property(fc.noShrink(settings), ({ seed, ...options }) => {
    const [scene, random] = [new Scene(options), new Prng(seed)];
    for (const [phase, deletedShare] of [0, 0.1, 0.4, 0.3, 0.9].entries()) {
      scene.stored.tree.mayBuffer = phase !== 3;
      for (let i = 0; i < 2000; i++) stir(scene, random, deletedShare);
      if (phase === 1 && options.overwriteBytes === 0) expect(scene.bufferCount).toBeGreaterThan(1);
      scene.check(random);
    }
    const left = [...scene.model.keys()];
    for (const key of seed % 2 === 0 ? left : left.sort()) {
      scene.delete(bytesOf(key));
      if (scene.model.size % 400 === 0) scene.check(random);
    }
    expect(scene.stored.tx.pages.size).toBe(1);
  });
  await fc.assert(property, { numRuns: budget(4) });
});

test("deleting sorted keys leaf by leaf behaves like a sorted map, also with write buffers and shared hashes", async () => {
  const settings = fc.record({
    seed: fc.nat(),
    hashBits: fc.constantFrom(32, 32, 19, 13),
    mayBuffer: fc.constantFrom(true, true, false),
    missEverything: fc.constantFrom(false, false, true),
  });
  const property = fc.property(fc.noShrink(settings), ({ seed, ...options }) => {
    const [scene, random] = [new Scene(options), new Prng(seed)];
    for (const percent of [3, 30, 90, 100]) {
      for (let i = 0; i < 1500; i++) stir(scene, random, 0);
      const absent = range(50, 6000).map((n) => scene.keyOf(n).toString("latin1"));
      scene.deleteSorted([...absent, ...scene.model.keys().filter(() => random.nextBelow(100) < percent)]);
      scene.check(random);
    }
    expect(scene.stored.tx.pages.size).toBe(1);
  });
  await fc.assert(property, { numRuns: budget(5) });
});

test("deleting sorted keys descends about once for each leaf", () => {
  const scene = new Scene({ mayBuffer: false });
  scene.put(range(6000), 10);
  const pageCount = scene.stored.tx.pages.size;
  expect(scene.deleteSorted([...scene.model.keys()].slice(0, 1000))).toBeLessThanOrEqual(pageCount);
});

test("the same writes produce identical pages, whether they are batched or made in separate transactions", () => {
  const [whole, single] = [new Scene(), new Scene()];
  const numbers = range(6000).map((n) => (n * 7) % 4000);
  for (const [mayBuffer, length] of [
    [true, 100],
    [false, 120],
  ] as const) {
    const value = Buffer.alloc(length);
    const put = (tree: BufferedTree, key: Buffer) => tree.put(key, 0, key.length, value, 0, length);
    for (const { stored } of [whole, single]) stored.tree.mayBuffer = mayBuffer;
    whole.stored.run((tree) => {
      tree.beginRun();
      for (const n of numbers) put(tree, whole.keyOf(n + 10 * length));
    });
    for (const n of numbers) single.stored.run((tree) => put(tree, single.keyOf(n + 10 * length)));
    assert.deepEqual(whole.stored.tx.pages, single.stored.tx.pages);
    expect(whole.bufferCount > 0).toBe(mayBuffer);
  }
});

test("write buffers reduce the bytes dirtied by scattered writes to less than a third", () => {
  const [buffered = 0, plain = 0] = [true, false].map((mayBuffer) => {
    const scene = new Scene({ mayBuffer });
    scene.put(range(20_000), 100);
    let sizeBytes = 0;
    for (let from = 0; from < 20_000; from += 250) {
      scene.put(range(250, from), 100);
      for (const page of scene.stored.tx.lastChanges.values()) sizeBytes += page?.length ?? 0;
    }
    return sizeBytes;
  });
  expect(buffered / plain).toBeLessThan(0.33);
});

test("most inserts of new keys read no leaf page", () => {
  const scene = new Scene();
  scene.put(range(10_000), 100);
  const readCounts = range(500, 10_000).map((n) => {
    scene.put([n], 100);
    return scene.stored.tx.readCount;
  });
  // Most inserts read only three pages: the root, the write buffer and the buffer's filter.
  expect(readCounts.filter((count) => count === 3).length).toBeGreaterThan(450);
});

test("page numbers and stored size stay bounded under repeated overwrites", () => {
  const scene = new Scene();
  const lastPages = range(12).map(() => {
    scene.put(range(3000), 100);
    expect(scene.storedBytes).toBeLessThan(1.6 * 3000 * 116);
    const descriptor = Buffer.alloc(32);
    scene.stored.tree.writeDescriptor(descriptor, 0);
    return treeLastPage(descriptor, 0);
  });
  expect(new Set(lastPages.slice(2)).size).toBe(1);
});

test("a medium-sized tree drops its write buffers when it receives only overwrites", () => {
  const scene = new Scene({ overwriteBytes: 1e9 });
  scene.put(range(4000), 100);
  expect(scene.bufferCount).toBeGreaterThan(1);
  for (const n of range(4000)) scene.replace(n);
  expect(scene.bufferCount).toBe(0);
});

test.each([100, 5000])(
  "the first 20 overwrites after a bulk load change less than an eighth of the pages: values of %i bytes",
  (length) => {
    const scene = new Scene();
    scene.put(range(40_000), 100);
    scene.put(range(20), length);
    expect(scene.stored.tx.lastChanges.size).toBeLessThan(scene.stored.tx.pages.size / 8);
  },
);

test("a tree of large elements uses no write buffers", () => {
  const scene = new Scene();
  scene.put(range(1000), 900);
  expect(scene.stored.tree.mayHaveBuffers).toBe(false);
});

test("copying a tree also copies its write buffers", () => {
  const scene = new Scene();
  scene.put(range(4000), 100);
  const copy = new BufferedTree();
  const { bufferCount } = scene;
  scene.stored.run((tree) => finishSteps(tree.copyTo(copy)));
  checkTree(scene.stored.tx, copy);
  expect([copy.count, scene.bufferCount]).toEqual([4000, 2 * bufferCount]);
});

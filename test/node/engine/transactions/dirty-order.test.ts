import assert from "node:assert";
import { expect, test } from "vitest";
import { Prng } from "../../../../node/base/prng.ts";
import { seeds } from "../../../support/random-budget.ts";
import { EngineHarness } from "../../../support/storage/engine-harness.ts";

const STRING_HEAD = Buffer.of(1);

test.each(seeds({ first: 1, count: 1 }))(
  "a scan returns each record once despite many unflushed records and concurrent writes: seed %i",
  async (seed) => {
    const random = new Prng(seed);
    const harness = await EngineHarness.open();
    const model = [new Set<string>(), new Set<string>()];
    const change = (count: number, nameOf: () => string) =>
      harness.run((tx) => {
        for (let i = 0; i < count; i++) {
          const name = nameOf();
          const buf = Buffer.from(name);
          tx.database = random.nextBelow(2);
          if (random.nextBelow(4) === 0) {
            tx.deleteRecord(buf, 0, buf.length);
            model[tx.database]?.delete(name);
          } else {
            tx.writeRecord({ buf, start: 0, end: buf.length }, STRING_HEAD, buf, 0, buf.length);
            model[tx.database]?.add(name);
          }
        }
      });
    const lasting = () => `key:${random.nextBelow(20_000)}`;
    await change(5000, lasting);
    await harness.engine.flusher.flushAll();
    await change(40_000, lasting);
    expect(harness.space.dirty?.count).toBeGreaterThan(2 * 8192);

    for (const [database, present] of model.entries()) {
      const wanted = [...present].filter((name) => name.startsWith("key:"));
      const seen = [];
      for (let from = 0; from >= 0;) {
        const page = await harness.run((tx) => {
          const names: string[] = [];
          tx.database = database;
          const next = tx.scanRecords(from, (key) => names.push(key.buf.toString("latin1", key.start, key.end)) < 200);
          return { names, next };
        });
        for (const name of page.names) assert(present.has(name), `${name} is not in the database`);
        seen.push(...page.names.filter((name) => name.startsWith("key:")));
        from = page.next;
        await change(20, () => `meanwhile:${random.nextBelow(500)}`);
      }
      assert.deepStrictEqual(seen.sort(), wanted.sort());
    }
    await harness.close();
  },
);

import { expect, test } from "vitest";
import { writeText } from "../../contract/transaction.contract.ts";
import { EngineHarness, SLOT } from "../../support/storage/engine-harness.ts";

test.each(["kept", "without an owner", "discarded"])(
  "a crash does not reuse the generation of a snapshot that began during a flush (%s)",
  async (fate) => {
    const reached = Promise.withResolvers<void>();
    const synced = Promise.withResolvers<void>();
    const syncExecuted = () => {
      reached.resolve();
      return synced.promise;
    };
    const harness = await EngineHarness.open({ deps: { log: { syncExecuted } } });
    const { flusher, incoming } = harness.engine;
    await harness.run((tx) => writeText(tx, "key", "value"));
    const flushed = flusher.flushAll();
    await reached.promise;
    const used = await incoming.create(fate === "without an owner" ? undefined : { ...SLOT, slot: SLOT.slot + 1 });
    if (fate === "discarded") await incoming.discard(used);
    synced.resolve();
    await flushed;

    const next = await harness.crash();
    expect(next.engine.openSlot({ ...SLOT, slot: SLOT.slot + 2 }, 1).generation).toBeGreaterThan(used);
    await next.close();
  },
);

import {
  describeOrderedKeys,
  describeTransaction,
  type TransactionHarness,
} from "../../../contract/transaction.contract.ts";
import { EngineHarness, TINY_CACHE_BYTES } from "../../../support/storage/engine-harness.ts";

/** Opens a slot with an ordered index, and flushes it after every `period` transactions. */
async function flushing(period: number): Promise<TransactionHarness> {
  const harness = await EngineHarness.open({ engine: { cacheBytes: TINY_CACHE_BYTES } });
  harness.engine.indexes.set(harness.space, true);
  let runCount = 0;
  return {
    run: async (body, keeps) => {
      const result = await harness.run(body, keeps);
      if (++runCount % period === 0) await harness.engine.flusher.flushAll();
      return result;
    },
    close: () => harness.close(),
  };
}

describeTransaction("OverlayTransaction, with an ordered index,", () => flushing(3));
describeOrderedKeys("OverlayTransaction, always flushed,", () => flushing(1));
describeOrderedKeys("OverlayTransaction, partly flushed,", () => flushing(3));
describeOrderedKeys("OverlayTransaction, never flushed,", () => flushing(Number.POSITIVE_INFINITY));

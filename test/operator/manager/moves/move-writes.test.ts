import { expect, test } from "vitest";
import { DEFAULT_PLACEMENT } from "../../../../node/meta/api/moves-api.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { MemoryMetadata, MemoryMetadataStore } from "../../../support/managers/memory-metadata-store.ts";
import { PromptNodes } from "../../../support/managers/prompt-nodes.ts";

test("a move in a table of 16,384 slots writes under 4 KiB of metadata on average, counting the occasional rewrite of all slots", async () => {
  const store = new MemoryMetadataStore(new MemoryMetadata(new VirtualClock()));
  const nodes = new PromptNodes(store, DEFAULT_PLACEMENT.maxConcurrentMoves);
  await nodes.start();
  await nodes.scale(4);
  for (let count = 0; count < 100 && nodes.written.wholes === 0; count++) await nodes.beat();
  expect(nodes.written.wholes).toBe(1);
  expect(nodes.written.bytes / nodes.session.mover.running.finishedCount).toBeLessThan(4096);
});

import { expect, test } from "vitest";
import { DEFAULT_PLACEMENT } from "../../../../node/meta/api/moves-api.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { MemoryMetadata, MemoryMetadataStore } from "../../../support/managers/memory-metadata-store.ts";
import { PromptNodes } from "../../../support/managers/prompt-nodes.ts";

// A synchronous table's move also takes an epoch for the join, and one for the drop.
test.each([
  ["Asynchronous", 4],
  ["Synchronous", 6],
] as const)(
  "a move in a table of 16,384 slots with replication %s writes under %i KiB of metadata on average, counting the occasional rewrite of all slots",
  async (replication, limitKib) => {
    const store = new MemoryMetadataStore(new MemoryMetadata(new VirtualClock()));
    const nodes = new PromptNodes(store, DEFAULT_PLACEMENT.maxConcurrentMoves);
    await nodes.start({ replication });
    await nodes.scale(4);
    for (let count = 0; count < 100 && nodes.written.wholes === 0; count++) await nodes.beat();
    expect(nodes.written.wholes).toBe(1);
    expect(nodes.written.bytes / nodes.session.mover.running.finishedCount).toBeLessThan(1024 * limitKib);
  },
);

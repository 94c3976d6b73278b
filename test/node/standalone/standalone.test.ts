import * as fc from "fast-check";
import { expect, test } from "vitest";
import { SetAsideTopology } from "../../../node/standalone/standalone.ts";
import { topologyArbitrary, topologyNode } from "../../support/topology-arbitrary.ts";

test("quarantined tables keep their settings, but wait for no in-sync set", async () => {
  await fc.assert(
    fc.property(topologyArbitrary(), (known) => {
      const { tables } = new SetAsideTopology(known, topologyNode(1)).current();
      expect([...tables.values()]).toEqual([...known.tables.values()].map((one) => ({ ...one, synchrony: undefined })));
    }),
  );
});

import { expect, test } from "vitest";
import { clusterSpec } from "../../../../../operator/api/v1alpha1/pika-cluster.ts";
import { clusterPlacementOf, tablePlacementOf } from "../../../../../operator/api/v1alpha1/table/placement.ts";

test("default placement settings are omitted, even if the spec states them", () => {
  expect(clusterPlacementOf(clusterSpec.parse({ nodes: {} }))).toStrictEqual({});
  expect(tablePlacementOf({ placement: { zones: [], nodes: [] } })).toStrictEqual({});
  expect(tablePlacementOf({ placement: { zones: [], nodes: ["n"] } })).toStrictEqual({ placement: { nodes: ["n"] } });
});

import { expect, test } from "vitest";
import { STORAGE_ENGINES } from "../../../../../node/meta/storage-engine.ts";
import { engineFlagsOf } from "../../../../../operator/api/v1alpha1/cluster/storage-engines.ts";

test("each engine becomes the node's flag in lower case, and no engine becomes no flag", () => {
  expect(STORAGE_ENGINES.map((engine) => engineFlagsOf(engine).engine).toSorted()).toEqual(["leveldb", "rocksdb"]);
  expect(engineFlagsOf(undefined)).toEqual({});
});

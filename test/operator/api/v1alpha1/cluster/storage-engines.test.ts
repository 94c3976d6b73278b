import { expect, test } from "vitest";
import { STORAGE_ENGINES } from "../../../../../node/meta/storage-engine.ts";
import { engineFlagsOf } from "../../../../../operator/api/v1alpha1/cluster/storage-engines.ts";

test("a storage engine becomes a lower-case node flag, and the flag is omitted if no engine is set", () => {
  expect(STORAGE_ENGINES.map((engine) => engineFlagsOf(engine).engine).toSorted()).toEqual(["leveldb", "rocksdb"]);
  expect(engineFlagsOf(undefined)).toEqual({});
});

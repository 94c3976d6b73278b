/** Lets tests and the simulation compare every stub that an engine finds with its store, and make stubs without a demand. */

import { hash32 } from "../../../node/base/bytes/hash.ts";
import type { RecordCache } from "../../../node/engine/cache/record-cache.ts";
import type { Engine } from "../../../node/engine/engine.ts";
import { recordKey } from "../../../node/engine/format/key-codec.ts";
import { keyspaceOf } from "../../../node/engine/format/keyspace-salt.ts";
import { readWholeSync } from "../../../node/engine/long-records/point-reads.ts";
import type { MemoryStore } from "./memory-store.ts";

/** Returns the engine's cache, which the engine shows only to its own parts. */
export function cacheOf(engine: Engine): RecordCache {
  return Reflect.get(engine.sweeper, "deps").cache;
}

/** Calls `onFound` for each stub that the engine finds, with a description of what is wrong with it, if anything is. */
export function watchStubs(engine: Engine, store: MemoryStore, onFound: (fault: string | undefined) => void): void {
  const { stubs } = engine;
  const find = stubs.find.bind(stubs);
  stubs.find = ({ space, key, need }, hash) => {
    const stub = find({ space, key, need }, hash);
    if (stub === undefined) return undefined;
    const { buf, start, end } = key;
    const { generation } = space;
    const plainHash = hash32(space.hashKey, buf, start, end) >>> 0;
    const databaseKey = recordKey({ generation, keyspace: keyspaceOf(hash, plainHash) }, plainHash, key);
    const { value } = readWholeSync({ getSync: (one) => store.peek(one) }, databaseKey);
    const isRight = value?.length === stub.sizeBytes && stub.value.equals(value.subarray(0, stub.value.length));
    const what = `wrong stub: ${buf.toString("latin1", start, end)} of slot ${space.slot}`;
    if (cacheOf(engine).index.find(generation, hash, buf, start, end) !== 0) onFound(`${what} is cached`);
    else onFound(isRight ? undefined : `${what} ${value ? "differs from" : "is not in"} the store`);
    return stub;
  };
}

/** Makes the engine give all its exact slots stubs from its sweeper's next round on, and keep them. */
export function forceStubs({ stubs }: Engine): void {
  Object.assign(stubs.demand, { wantsStubs: () => true, wantsSweep: () => true, update: () => {} });
}

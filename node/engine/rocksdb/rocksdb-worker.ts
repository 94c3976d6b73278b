/** The entry point of a RocksStore's own thread. It executes the calls that store-thread.ts sends. */

import { parentPort } from "node:worker_threads";
import { messageOf } from "../../base/errors.ts";
import type { Chunks } from "../store/packed-batch.ts";
import { DatabaseHost } from "./database-host.ts";

export type Call = readonly [id: number, method: keyof DatabaseHost, args: readonly unknown[]];
export type Answer = readonly [id: number, result: unknown, error?: string];

const host = new DatabaseHost();

parentPort?.on("message", async ([id, method, args]: Call) => {
  try {
    const result: unknown = await Reflect.apply(host[method], host, args);
    const moved = (result as { readonly chunks?: Chunks } | undefined)?.chunks?.map(({ buffer }) => buffer);
    parentPort?.postMessage([id, result] satisfies Answer, moved ?? []);
  } catch (error) {
    parentPort?.postMessage([id, undefined, messageOf(error)] satisfies Answer);
  }
});

/**
 * A virtual clock that stands still while the thread pool runs Zstandard.
 * Otherwise, a busy machine would turn a few real milliseconds of compression into many virtual seconds.
 */

import { syncBuiltinESMExports } from "node:module";
import zlib from "node:zlib";
import { settle, VirtualClock } from "./virtual-clock.ts";

const jobs = new Set<Promise<void>>();

// The wrappers only record the running jobs, so they can stay for the other tests of this process.
for (const name of ["zstdCompress", "zstdDecompress"] as const) {
  const original = zlib[name];
  const recorded = (input: Buffer, options: zlib.ZstdOptions, callback: zlib.CompressCallback): void => {
    const { promise, resolve } = Promise.withResolvers<void>();
    original(input, options, (error, result) => {
      jobs.delete(promise);
      resolve();
      callback(error, result);
    });
    jobs.add(promise);
  };
  Object.assign(zlib, { [name]: recorded });
}
syncBuiltinESMExports();

export class CompressionClock extends VirtualClock {
  protected override async settle(): Promise<void> {
    for (await settle(); jobs.size > 0; await settle()) await Promise.all(jobs);
  }
}

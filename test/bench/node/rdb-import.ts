/**
 * Measures the throughput and peak memory of `pika import FILE` into a local node. With --export, also measures `pika export`.
 * The file holds strings of 1,000 random bytes. The temporary directory needs about four times the file's size. Linux only.
 *
 *   node test/bench/node/rdb-import.ts MEGABYTES [--export]
 */

import { randomFillSync } from "node:crypto";
import { closeSync, openSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { crc64 } from "../../../node/base/bytes/crc64.ts";
import { RDB_TYPE, RdbWriter } from "../../../node/base/bytes/rdb-payload.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import { PikaProcess } from "../../support/processes/pika-process.ts";
import { measurePeakBytes, pikaNode, ServerProcess } from "../harness/server-process.ts";

const VALUE_BYTES = 1000;
const BATCH_KEYS = 1000;
const clock = new SystemClock();

/** Writes an RDB file of at least `sizeBytes`, and returns the number of keys in it. */
function writeFile(path: string, sizeBytes: number): number {
  const fd = openSync(path, "w");
  const writer = new RdbWriter();
  const values = Buffer.alloc(BATCH_KEYS * VALUE_BYTES);
  let checksum = 0n;
  let writtenBytes = 0;
  const flush = () => {
    checksum = crc64(writer.bytes.buf, 0, writer.bytes.length, checksum);
    writeFileSync(fd, writer.bytes.written());
    writtenBytes += writer.bytes.length;
    writer.bytes.length = 0;
  };
  writer.bytes.raw(Buffer.from("REDIS0010"), 0, 9);
  let keyCount = 0;
  while (writtenBytes < sizeBytes) {
    randomFillSync(values);
    for (let at = 0; at < values.length; at += VALUE_BYTES) {
      writer.bytes.u8(RDB_TYPE.string);
      writer.string(Buffer.from(`key:${keyCount++}`));
      writer.string(values, at, at + VALUE_BYTES);
    }
    flush();
  }
  writer.bytes.u8(0xff);
  flush();
  writer.fixed(checksum);
  flush();
  closeSync(fd);
  return keyCount;
}

/** Runs a `pika` subcommand, and prints its throughput and peak memory. */
async function measure(args: readonly string[], file: { path: string; keyCount: number }): Promise<void> {
  const startMs = clock.monotonicMs();
  const peakBytes = await measurePeakBytes(new PikaProcess(args));
  const seconds = (clock.monotonicMs() - startMs) / 1000;
  const megabytes = statSync(file.path).size / 1e6;
  const rates = `${(megabytes / seconds).toFixed(1)} MB/s, ${Math.round(file.keyCount / seconds)} keys/s`;
  process.stdout.write(
    `${args[0]}: ${Math.round(megabytes)} MB in ${seconds.toFixed(1)} s, ${rates}, peak memory ${Math.round(peakBytes / 1e6)} MB\n`,
  );
}

const megabytes = Number(process.argv[2]);
if (!(megabytes > 0)) throw new Error("usage: node test/bench/node/rdb-import.ts MEGABYTES [--export]");
const node = await ServerProcess.start(pikaNode());
try {
  const path = join(node.directory, "dump.rdb");
  const url = `redis://127.0.0.1:${node.port}`;
  const file = { path, keyCount: writeFile(path, megabytes * 1e6) };
  await measure(["import", path, url, "--state-file", join(node.directory, "state.json")], file);
  rmSync(path);
  if (process.argv.includes("--export")) await measure(["export", url, path], file);
} finally {
  await node.remove();
}

/** Compares the disk space and CPU time of LZ4 and zstd, for JSON documents in SST files and in blob files. */

import { randomInt, randomUUID } from "node:crypto";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import { COMPRESSIONS } from "../../../node/meta/storage-engine.ts";
import { pikaNode, ROOT } from "../harness/server-process.ts";
import { alternate, type LoadResult } from "./alternate.ts";
import { LimitedServer, PIKA } from "./servers.ts";

const DATA_BYTES = 400e6;
/**
 * With this limit and cache size, all files fit in the page cache and almost nothing fits in the node's record cache.
 * Reads therefore cost only CPU time.
 */
const LIMIT_MIB = 2048;
const CACHE_FLAGS = ["--cache-bytes", "16Mi"];
/** The numbered keys of load.go share a hash tag in batches of this size. */
const BATCH_KEYS = 100;
/** Comments per generated post. A post with 1 comment is stored in an SST file, and a post with 20 in a blob file. */
const COMMENT_COUNTS = [1, 20];

interface CompressionOptions {
  readonly rounds: number;
  readonly dataScale: number;
}

export async function benchCompression(options: CompressionOptions): Promise<string> {
  const pages = globSync(join(ROOT, "docs/**/*.md")).map((path) => readFileSync(path, "utf8"));
  const sentences = pages.flatMap((page) => page.match(/[A-Z][a-z ,']{30,}\./g) ?? []);
  const lines = [
    `Each node gets ${(options.dataScale * DATA_BYTES) / 1e6} MB of JSON: posts and their comments, with random UUIDs, times and counts, and sentences from the manual.`,
    "The cost of a write includes its compactions. A GET misses the record cache, and finds its file in the page cache.",
    "",
    "| bytes a document | compression | bytes on disk | CPU µs a write | CPU µs a GET |",
    "|---|---|---|---|---|",
  ];
  for (const count of COMMENT_COUNTS) lines.push(...(await compare(() => makePost(sentences, count), options)));
  return lines.join("\n");
}

async function compare(makeValue: () => string, { rounds, dataScale }: CompressionOptions): Promise<string[]> {
  const servers: LimitedServer[] = [];
  try {
    for (const compression of COMPRESSIONS) {
      const command = () => pikaNode({ extra: ["--compression", compression, ...CACHE_FLAGS] });
      servers.push(await LimitedServer.start({ ...PIKA, command }, LIMIT_MIB));
    }
    const { keys, bytes } = await fill(servers, makeValue, dataScale * DATA_BYTES);
    await Promise.all(servers.map((server) => server.settle()));
    const writeUs = servers.map(({ process }) => (1e6 * (process.cpuSeconds() - process.startCpuSeconds)) / keys);
    // Restart the nodes, so that they flush their memtables to disk.
    for (const server of servers) await server.restart(LIMIT_MIB);
    const slice = { load: "get-numbered", keys, bytes, seconds: 1 };
    await alternate(servers, [slice, slice]);
    const reads = await alternate(
      servers,
      Array.from({ length: rounds }, () => slice),
    );
    return servers.map((server, index) => {
      const figures = [server.databaseBytes() / keys, writeUs[index] as number, (reads[index] as LoadResult).cpuUs];
      return `| ${bytes} | ${COMPRESSIONS[index]} | ${figures.map((figure) => figure.toFixed(0)).join(" | ")} |`;
    });
  } finally {
    for (const server of servers) await server.remove();
  }
}

/** Writes the same values to all servers. Returns the number of keys and the mean size of a value. */
async function fill(
  servers: readonly LimitedServer[],
  makeValue: () => string,
  totalBytes: number,
): Promise<{ keys: number; bytes: number }> {
  const clients = servers.map(({ process }) => new Redis(process.port, "127.0.0.1"));
  const pad = (number: number, length: number): string => String(number).padStart(length, "0");
  let [keys, sizeBytes] = [0, 0];
  try {
    for (; sizeBytes < totalBytes; keys += BATCH_KEYS) {
      const values = Array.from({ length: BATCH_KEYS }, makeValue);
      const pairs = values.flatMap((value, index) => [`user:{${pad(keys / BATCH_KEYS, 7)}}:${pad(index, 6)}`, value]);
      await Promise.all(clients.map((client) => client.mset(pairs)));
      sizeBytes += values.reduce((sum, value) => sum + value.length, 0);
    }
  } finally {
    for (const client of clients) client.disconnect();
  }
  return { keys, bytes: Math.round(sizeBytes / keys) };
}

function makePost(sentences: readonly string[], commentCount: number): string {
  const pick = (choices: readonly string[]) => choices[randomInt(choices.length)];
  const makeMessage = () => ({
    id: randomUUID(),
    author: { id: randomInt(1e7), locale: pick(["en-US", "en-GB", "de-DE", "pt-BR"]), verified: randomInt(8) === 0 },
    createdAt: new Date(Date.UTC(2025, 0) + randomInt(3e10)).toISOString(),
    client: pick(["web", "android", "ios"]),
    likeCount: randomInt(500),
    text: Array.from({ length: randomInt(1, 4) }, () => pick(sentences)).join(" "),
  });
  return JSON.stringify({ ...makeMessage(), comments: Array.from({ length: commentCount }, makeMessage) });
}

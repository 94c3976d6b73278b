/** Measures how long another client's PING waits while a command processes a JSON document of the maximum size. */

import { RespClient } from "../../support/clients/resp-client.ts";
import { pause } from "../harness/server-process.ts";
import { formatSpread, spreadOf } from "../harness/statistics.ts";
import { CountingClient, type Request, request } from "../large-values/client.ts";
import { makeDocument } from "./loads.ts";

const KEY = "large";
/** Enough orders to make the document just under 16 MiB. */
const ORDER_COUNT = 162_000;
/** This path matches only the document's last member, so the whole document is searched but the reply is small. */
const QUERY = "$..last";
const PING_PAUSE_MS = 1;

/** Returns a Markdown table with one row per command. Throws if a reply is wrong. */
export async function benchLargeDocument(port: number, rounds: number): Promise<string> {
  const text = `${makeDocument(ORDER_COUNT).slice(0, -1)},"last":1}`;
  const requests = {
    "JSON.SET at the root": request(["JSON.SET", KEY, "$", Buffer.from(text)]),
    "JSON.GET of the root": request(["JSON.GET", KEY]),
    [`JSON.GET of \`${QUERY}\``]: request(["JSON.GET", KEY, QUERY]),
  };
  const [sender, other] = [new CountingClient(port), await RespClient.connect(port)];
  try {
    const rows: string[] = [];
    for (const [name, pieces] of Object.entries(requests)) {
      const samples = [];
      for (let round = 0; round < rounds; round++) samples.push(await pingDuring(pieces, { sender, other }));
      const cells = [samples.map(({ tookMs }) => tookMs), samples.map(({ longestMs }) => longestMs)];
      rows.push(`| ${name} | ${cells.map((values) => formatSpread(spreadOf(values), 0)).join(" | ")} |`);
    }
    if (sender.errors.length > 0) throw new Error(`a command on the large document failed: ${sender.errors[0]}`);
    const isRight = (await other.ask("JSON.GET", KEY)) === text && (await other.ask("JSON.GET", KEY, QUERY)) === "[1]";
    if (!isRight) throw new Error("the large document is not what was written");
    const size = `${(text.length / 2 ** 20).toFixed(1)} MiB`;
    return [`| on a document of ${size} | takes, ms | longest PING, ms |`, "|---|---|---|", ...rows].join("\n");
  } finally {
    sender.close();
    other.close();
  }
}

async function pingDuring(
  pieces: Request,
  { sender, other }: { readonly sender: CountingClient; readonly other: RespClient },
): Promise<{ readonly tookMs: number; readonly longestMs: number }> {
  const startMs = performance.now();
  let tookMs: number | undefined;
  let longestMs = 0;
  void sender.send(pieces).then(() => {
    tookMs = performance.now() - startMs;
  });
  while (tookMs === undefined) {
    const sentMs = performance.now();
    await other.ask("PING");
    longestMs = Math.max(longestMs, performance.now() - sentMs);
    await pause(PING_PAUSE_MS);
  }
  return { tookMs, longestMs };
}

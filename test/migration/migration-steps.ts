/** The setup and the final comparison that all migration tests share. */

import { expect } from "vitest";
import type { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { PIKA, run } from "../support/processes/program.ts";
import { waitFor } from "../support/wait-for.ts";
import { connectTo } from "./application.ts";
import { type Contents, listDifferences, type Place, readContents } from "./checker.ts";
import type { FollowingImport } from "./following-import.ts";

export const PATIENCE_MS = 120_000;

/** Waits until the cluster is ready, and flushes the table for the next test. */
export async function prepare(
  cluster: LocalClusterProcess,
  table: string,
  databases: readonly number[],
): Promise<Place> {
  await cluster.ready(PATIENCE_MS);
  const place = { urls: [cluster.urlOf(table)], databases };
  const client = connectTo(place);
  await waitFor(() => client.flushall(), { timeoutMs: PATIENCE_MS }).finally(() => client.disconnect());
  return place;
}

export interface Comparison {
  /** The contents of the source. */
  readonly contents: Contents;
  readonly differences: readonly string[];
  /** The exit code of `pika compare`. */
  readonly compareCode: number;
  readonly output: string;
}

/** Runs `pika import finish`, which must succeed. Then compares source and target with checker.ts and with `pika compare`. */
export async function finishAndCompare(following: FollowingImport, source: Place, target: Place): Promise<Comparison> {
  const { output, ...codes } = await following.finish();
  expect(codes, output).toEqual({ finishCode: 0, importCode: 0 });
  // Retry the reads, because a node that was killed may not be listening again yet.
  const read = (place: Place) => waitFor(() => readContents(place), { timeoutMs: PATIENCE_MS });
  const [contents, copied] = await Promise.all([read(source), read(target)]);
  const differences = listDifferences(contents, copied);
  const { code, stdout, stderr } = await run(PIKA, ["compare", source.urls[0] ?? "", target.urls[0] ?? ""]);
  return { contents, differences, compareCode: code, output: `${output}pika compare said:\n${stdout}${stderr}` };
}

/** Expects that neither comparison found a difference, and that the source had every kind of key that the application writes. */
export function expectEqual({ contents, differences, compareCode, output }: Comparison): void {
  const shown = differences.slice(0, 20);
  // Put the differences first, because the test run's summary omits the middle of a long message.
  const message = `the checker found ${JSON.stringify(shown)}, and pika compare exited with ${compareCode}\n${output}`;
  expect({ differences: shown, compareCode }, message).toEqual({ differences: [], compareCode: 0 });
  const kinds = new Set([...contents.keys()].map((name) => name.split(":")[0]));
  for (const kind of ["counter", "burst", "session", "ticket", "page", "cart", "scores", "tags", "log", "events"])
    expect(kinds).toContain(`0 ${kind}`);
  expect(JSON.stringify([...contents.values()].map(({ groups }) => groups))).toMatch(/"pending":\[\[/);
}

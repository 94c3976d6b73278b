/** The step that begins each migration, and the check that ends it. */

import { expect } from "vitest";
import type { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { PIKA, run } from "../support/processes/program.ts";
import { waitFor } from "../support/wait-for.ts";
import { connectTo } from "./application.ts";
import { type Contents, listDifferences, type Place, readContents } from "./checker.ts";
import type { FollowingImport } from "./following-import.ts";

export const PATIENCE_MS = 120_000;

/** Empties the table, for the next case. */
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
  /** What the source has. */
  readonly contents: Contents;
  readonly differences: readonly string[];
  /** Of `pika compare`. */
  readonly compareCode: number;
  readonly output: string;
}

/** Runs `pika import finish`, which must succeed, and then the checker and `pika compare`. */
export async function finishAndCompare(following: FollowingImport, source: Place, target: Place): Promise<Comparison> {
  const { output, ...codes } = await following.finish();
  expect(codes, output).toEqual({ finishCode: 0, importCode: 0 });
  // A node that was killed may not listen yet.
  const read = (place: Place) => waitFor(() => readContents(place), { timeoutMs: PATIENCE_MS });
  const [contents, copied] = await Promise.all([read(source), read(target)]);
  const differences = listDifferences(contents, copied);
  const { code, stdout, stderr } = await run(PIKA, ["compare", source.urls[0] ?? "", target.urls[0] ?? ""]);
  return { contents, differences, compareCode: code, output: `${output}pika compare said:\n${stdout}${stderr}` };
}

/** Also fails if the application has not left every kind of key to compare. */
export function expectEqual({ contents, differences, compareCode, output }: Comparison): void {
  const shown = differences.slice(0, 20);
  // The differences come first, because a run's summary leaves out the middle of a long message.
  const message = `the checker found ${JSON.stringify(shown)}, and pika compare exited with ${compareCode}\n${output}`;
  expect({ differences: shown, compareCode }, message).toEqual({ differences: [], compareCode: 0 });
  const kinds = new Set([...contents.keys()].map((name) => name.split(":")[0]));
  for (const kind of ["counter", "burst", "session", "ticket", "page", "cart", "scores", "tags", "log", "events"])
    expect(kinds).toContain(`0 ${kind}`);
  expect(JSON.stringify([...contents.values()].map(({ groups }) => groups))).toMatch(/"pending":\[\[/);
}

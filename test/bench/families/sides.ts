/** The two sides of the benchmark `families`, and how their work is timed. A side is a leader with one follower. Linux only. */

import { readdirSync, readFileSync } from "node:fs";
import { type Command, RespClient } from "../../support/clients/resp-client.ts";
import { waitFor } from "../../support/wait-for.ts";
import { type ServerCommand, ServerProcess } from "../harness/server-process.ts";

export interface Side {
  /** The port to which the client connects. */
  readonly port: number;
  /** The processes whose CPU time counts. */
  readonly pids: readonly number[];
}

export interface Cost {
  readonly wallMs: number;
  readonly cpuMs: number;
}

/** What one case has cost in each round. */
export interface Comparison {
  readonly family: string;
  readonly title: string;
  readonly rival: string;
  readonly theirs: readonly Cost[];
  readonly leader: readonly Cost[];
  /** The costs through the node that does not lead. Empty if the case has no such route. */
  readonly forwarded: readonly Cost[];
}

const FILL_DEPTH = 500;

/**
 * Returns the CPU time of the processes' threads. Unlike `cpuSecondsOf`, it resolves less than 10 ms.
 * V8's worker threads are left out. They compile each new case for seconds, which a node that keeps running does only once.
 */
export function threadsCpuMsOf(pids: readonly number[]): number {
  return pids
    .flatMap((pid) => readdirSync(`/proc/${pid}/task`).map((id) => `/proc/${pid}/task/${id}`))
    .filter((thread) => !readFileSync(`${thread}/comm`, "latin1").includes("V8Worker"))
    .reduce((sum, thread) => sum + Number(readFileSync(`${thread}/schedstat`, "latin1").split(" ")[0]) / 1e6, 0);
}

/** Times `work`. The CPU time is that of `pids` and of the child processes that end meanwhile. */
export async function costOf(pids: readonly number[], work: () => Promise<unknown>): Promise<Cost> {
  const cpuMs = () => threadsCpuMsOf(pids) + endedChildrenCpuMs();
  const beforeMs = cpuMs();
  const startMs = performance.now();
  await work();
  return { wallMs: performance.now() - startMs, cpuMs: cpuMs() - beforeMs };
}

function endedChildrenCpuMs(): number {
  const fields = readFileSync("/proc/self/stat", "latin1")
    .replace(/^.*\) /, "")
    .split(" ");
  return 10 * (Number(fields[13]) + Number(fields[14]));
}

/** Sends the commands over a new connection, and returns the last reply. @throws ReplyError if one of them fails. */
export async function askAt(port: number, commands: readonly Command[]): Promise<unknown> {
  const client = await RespClient.connect(port);
  try {
    let last: unknown;
    for (let at = 0; at < commands.length; at += FILL_DEPTH)
      last = (await client.askAll(commands.slice(at, at + FILL_DEPTH))).at(-1);
    return last;
  } finally {
    client.close();
  }
}

/** Runs a rival with one replica while `use` runs. */
export async function withRival<Result>(
  command: ServerCommand,
  use: (rival: Side) => Promise<Result>,
): Promise<Result> {
  const servers: ServerProcess[] = [];
  try {
    const primary = await ServerProcess.start(command);
    servers.push(primary);
    const replica = await ServerProcess.start(command);
    servers.push(replica);
    await askAt(replica.port, [`SLAVEOF 127.0.0.1 ${primary.port}`]);
    const isLinked = async () => String(await askAt(replica.port, ["INFO replication"])).includes("link_status:up");
    await waitFor(isLinked, { timeoutMs: 60_000, what: `the replica of ${command.name}` });
    return await use({ port: primary.port, pids: servers.map(({ pid }) => pid) });
  } finally {
    for (const server of servers) await server.remove();
  }
}

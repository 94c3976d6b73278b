/**
 * Compares the CPU time of a cached GET and SET, with and without I/O threads, with that of another checkout.
 * The load is 50 clients without pipelining. All three nodes get it at the same time, so a slow machine affects them equally.
 *
 *   node test/bench/node/io-threads.ts CHECKOUT [rounds]
 *
 *   --requests 100000   the requests per round
 *   --only plain        runs only without TLS. `--only tls` runs only with TLS.
 */

import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { CertificateDirectory } from "../../support/network/certificate-directory.ts";
import { TestCa } from "../../support/network/certificates.ts";
import { type Judged, printJudgement } from "../harness/judgement.ts";
import { runRedisBenchmark } from "../harness/redis-benchmark.ts";
import { pikaNode, ROOT, ServerProcess } from "../harness/server-process.ts";
import { spreadOf } from "../harness/statistics.ts";

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { requests: { type: "string", default: "100000" }, only: { type: "string" } },
});
const [other = ROOT, rounds = "3"] = positionals;
const requests = Number(values.requests);

/** CPU microseconds per request, of the command thread and of the whole process. */
interface Cost {
  readonly thread: number;
  readonly whole: number;
}
interface Round {
  readonly before: Cost;
  readonly without: Cost;
  readonly threaded: Cost;
}

async function sample(server: ServerProcess, what: readonly string[]): Promise<Cost> {
  const { pid, port } = server;
  const threadNanos = () => Number.parseInt(readFileSync(`/proc/${pid}/task/${pid}/schedstat`, "utf8"), 10);
  const [nanos, seconds] = [threadNanos(), server.cpuSeconds()];
  await runRedisBenchmark({ port, what, requests, pipeline: 1, clients: 50, keyspace: 10_000, valueBytes: 100 });
  return {
    thread: (threadNanos() - nanos) / 1000 / requests,
    whole: (1e6 * (server.cpuSeconds() - seconds)) / requests,
  };
}

function judge(load: string, all: readonly Round[], isTls: boolean): Judged[] {
  const row = (what: string, variant: keyof Round, part: keyof Cost) => {
    const median = (pick: (round: Round) => number) => spreadOf(all.map(pick)).median;
    const value = median((round) => round[variant][part] / round.before[part]);
    const [ours, theirs] = [median((round) => round[variant][part]), median((round) => round.before[part])];
    const text = `${value.toFixed(2)} (${ours.toFixed(1)} of ${theirs.toFixed(1)} µs)`;
    return { what: `${load}: ${what}`, value, text, isCost: true };
  };
  return [
    {
      ...row("command thread, with I/O threads", "threaded", "thread"),
      floor: isTls ? 0.45 : 0.6,
      goal: isTls ? 0.2 : 0.3,
    },
    { ...row("process, with I/O threads", "threaded", "whole"), floor: 1.5, goal: 1.1 },
    { ...row("process, without them", "without", "whole"), floor: 1.03, goal: 0.85 },
  ];
}

async function measure(tlsDir: string | undefined): Promise<Judged[]> {
  const isTls = tlsDir !== undefined;
  const tls = isTls ? ["--tls-mode", "preferred", "--tls-dir", tlsDir] : [];
  const servers: ServerProcess[] = [];
  try {
    servers.push(await ServerProcess.start(pikaNode({ root: resolve(other), extra: tls })));
    for (const count of ["0", "2"]) {
      servers.push(await ServerProcess.start(pikaNode({ extra: [...tls, "--io-threads", count] })));
    }
    const rows: Judged[] = [];
    for (const command of ["set", "get"]) {
      const what = [...(isTls ? ["--tls", "--insecure"] : []), "-t", command];
      const all: Round[] = [];
      // The first round warms up.
      for (let round = 0; round <= Number(rounds); round++) {
        const [before, without, threaded] = await Promise.all(servers.map((server) => sample(server, what)));
        if (round > 0 && before && without && threaded) all.push({ before, without, threaded });
      }
      rows.push(...judge(`${command.toUpperCase()}${isTls ? " with TLS" : ""}`, all, isTls));
    }
    return rows;
  } finally {
    for (const server of servers) await server.remove();
  }
}

const authority = await TestCa.create("authority");
const certificates = new CertificateDirectory({ ca: authority.ca, ...(await authority.issue("node")) });
try {
  const plain = values.only === "tls" ? [] : await measure(undefined);
  printJudgement([...plain, ...(values.only === "plain" ? [] : await measure(certificates.path))]);
} finally {
  certificates.remove();
}

/**
 * `pika report`: collects diagnostic files into one .tar.gz for a bug report.
 * It must work on a broken cluster. So each file has a timeout, and if one cannot be collected,
 * the report notes that and continues.
 * Hot keys and slow commands are never collected, because they contain key names.
 */

import { type FileHandle, open, rm } from "node:fs/promises";
import { pipeline } from "node:stream/promises";
import { createGzip } from "node:zlib";
import { pack } from "tar-stream";
import { aborted, type Clock } from "../../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../../node/base/errors.ts";
import { runLimited } from "../../../node/base/run-limited.ts";
import { countOf } from "../../../node/base/text/count-of.ts";
import { listSome } from "../../../node/base/text/list-some.ts";
import { resolveTime, type TypedTime } from "../../../node/base/text/typed-time.ts";
import type { ManagerClient } from "../../manager/api/client.ts";
import type { FoundCluster } from "../cluster-finder.ts";
import { Output } from "../output.ts";
import { runStatus } from "../status/status.ts";
import type { StepDeps } from "../steps/at-epoch.ts";
import { logPart } from "./log-part.ts";
import { REDACTED, redactText } from "./redaction.ts";
import { dataPart, type ReportPart } from "./report-part.ts";

const CONCURRENT_READS = 6;

export interface ReportOptions {
  readonly file?: string | undefined;
  readonly since?: TypedTime | undefined;
  readonly version: string;
}

type AddFile = (path: string, text: string) => Promise<void>;

const PART_MS = 45_000;
const MAX_SHOWN_FAULTS = 5;

/** Writes the report, and leaves no partial file after an error or Ctrl-C. @throws OperatingError `CannotWrite`. */
export async function runReport(cluster: FoundCluster, options: ReportOptions, deps: StepDeps): Promise<void> {
  const { output, clock } = deps;
  const { name, place, program } = cluster.describe();
  const time = new Date(clock.wallMs());
  const stem = `pika-report-${name}-${time.toISOString().replaceAll(/[-:]|\.\d+/g, "")}`;
  const path = options.file ?? `${stem}.tar.gz`;
  const faults = new Map<string, string[]>();
  let fileCount = 0;
  await writeArchive({ path, stem, time }, async (add) => {
    const note = (what: string, error: unknown): [] => {
      deps.signal.throwIfAborted();
      const why = redactText(messageOf(error));
      faults.set(why, [...(faults.get(why) ?? []), what]);
      return [];
    };
    const sinceMs = options.since && resolveTime(options.since, time.getTime());
    const [own, logs] = await Promise.all([
      cluster.listReportParts().catch((error: unknown) => note("resources and metrics", error)),
      cluster.listLogs().catch((error: unknown) => note("logs", error)),
    ]);
    const managers = cluster.connectManagers();
    managers.catch(() => {});
    const parts = [
      ...listManagerParts(cluster, managers),
      ...own,
      ...logs.map((log) => logPart(log.name, (signal) => log.read({ sinceMs, follows: false, signal }))),
    ];
    let doneCount = 0;
    await runLimited(parts, CONCURRENT_READS, async (part) => {
      const text = await readInTime(part, clock, deps.signal).catch((error: unknown) => void note(part.path, error));
      if (text !== undefined) await add(part.path, text).then(() => fileCount++);
      output.status(`reading the cluster: ${25 * Math.floor((4 * ++doneCount) / parts.length)} %`);
    }).finally(() => managers.then((client) => client.close()).catch(() => {}));
    const head = [
      `Report on the Pika cluster ${name} (${redactText(place)}), ${time.toISOString()}`,
      `Written by ${program} ${options.version}, with Node ${process.version} on ${process.platform}/${process.arch}.`,
      `Secrets are left out. Passwords, keys, values, variables and annotations are replaced by ${REDACTED}.`,
    ];
    const missing = [...faults].map(([why, paths]) => `not read: ${paths.toSorted().join(", ")}: ${why}`);
    await add(
      "README.txt",
      `${[...head, "", ...(missing.length > 0 ? missing : ["Every part was read."])].join("\n")}\n`,
    );
  }).finally(() => output.status(""));
  for (const [why, names] of [...faults].slice(0, MAX_SHOWN_FAULTS)) {
    output.line(`not read: ${listSome(names, { max: 1 })}: ${why}`);
  }
  if (faults.size > MAX_SHOWN_FAULTS) output.line("more parts were not read: README.txt in the archive lists them");
  output.line(`wrote ${path} with ${countOf(fileCount + 1, "file")}; look through it before you share it`);
}

function listManagerParts(cluster: FoundCluster, managers: Promise<ManagerClient>): ReportPart[] {
  const ask = (name: string, call: (client: ManagerClient) => Promise<unknown>) =>
    dataPart(`managers/${name}.json`, async () => await call(await managers));
  const readStatus = async (): Promise<string> => {
    let text = "";
    const write = (part: string): void => {
      text += part;
    };
    const options = { isJson: false, target: cluster.describe(), processFindings: await cluster.listFindings() };
    await runStatus(await managers, options, new Output({ isTty: false, columns: 80, write }));
    return redactText(text);
  };
  return [
    { path: "status.txt", read: readStatus },
    ask("status", (client) => client.status()),
    ask("cluster", (client) => client.cluster()),
    ask("nodes", (client) => client.nodes()),
    ask("tables", (client) => client.tables()),
    ask("moves", (client) => client.moves()),
    ask("events", (client) => client.events({})),
  ];
}

async function readInTime(part: ReportPart, clock: Clock, outer: AbortSignal): Promise<string | undefined> {
  const ending = new AbortController();
  const timer = clock.after(PART_MS, () => ending.abort(new Error(`no answer within ${PART_MS / 1000} s`)));
  const signal = AbortSignal.any([outer, ending.signal]);
  try {
    return await Promise.race([aborted(signal).then(() => Promise.reject(signal.reason)), part.read(signal)]);
  } finally {
    timer.cancel();
  }
}

async function writeArchive(
  { path, stem, time }: { readonly path: string; readonly stem: string; readonly time: Date },
  fill: (add: AddFile) => Promise<void>,
): Promise<void> {
  const fail = (error: unknown): never => {
    const why = codeOf(error) === "EEXIST" ? "it exists; name another with --file" : messageOf(error);
    throw new OperatingError("CannotWrite", `cannot write ${path}: ${why}`, { cause: error });
  };
  const file: FileHandle = await open(path, "wx", 0o600).catch(fail);
  const archive = pack();
  const written = pipeline(archive as AsyncIterable<Uint8Array>, createGzip(), file.createWriteStream()).catch(fail);
  const add: AddFile = (name, text) =>
    new Promise((resolve, reject) => {
      const header = { name: `${stem}/${name}`, mtime: time, mode: 0o600 };
      archive.entry(header, Buffer.from(text), (error) => (error ? reject(error) : resolve())).on("error", reject);
    });
  try {
    await Promise.all([written, fill(add).then(() => archive.finalize())]);
  } catch (error) {
    archive.destroy();
    await written.catch(() => {});
    await rm(path, { force: true });
    throw error;
  }
}

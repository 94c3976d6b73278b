/**
 * Runs before an etcd member starts. It decides how the member starts, and writes etcd's configuration file.
 * The file is on the data volume on purpose: if the volume is wiped under a running pod, etcd cannot restart without its data.
 *
 * If the member has lost its data, `prepareMember` polls the managers until they have replaced the member.
 * The operator learns why the member is waiting from the container's termination message.
 * To update that message, the process exits whenever the reason changes, and Kubernetes restarts it.
 */

import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { z } from "zod";
import { type Clock, delay } from "../../../node/base/clock.ts";
import { decodeJson } from "../../../node/base/decode.ts";
import { messageOf, OperatingError } from "../../../node/base/errors.ts";
import { replaceFile } from "../../../node/base/files/whole-file.ts";
import type { Logger } from "../../../node/base/log.ts";
import type { ManagerClient } from "../api/client.ts";
import { chooseStart, configFileOf, type EtcdFlags, joining } from "./core/start.ts";
import { encodeReport } from "./member-report.ts";

export interface PrepareMemberOptions {
  /** etcd's flags for the first start. `name`, `data-dir` and `initial-advertise-peer-urls` are required. */
  readonly flags: EtcdFlags;
  /** The path of etcd's configuration file, which is on the member's volume. */
  readonly configFile: string;
  /** Whether the cluster already has metadata. If so, an empty volume means that this member has lost its data. */
  readonly isBootstrapped: boolean;
  /** The file that the termination report is written to, or "" for no report. */
  readonly reportFile: string;
  /**
   * The file that remembers which error code this member last wrote to its termination message.
   * It survives container restarts, and is deleted with the pod.
   */
  readonly noteFile: string;
}

export interface PrepareMemberDeps {
  readonly connect: () => Pick<ManagerClient, "replaceMember" | "close">;
  readonly makeVolumeId: () => string;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

const ASK_AGAIN_MS = 1000;

/**
 * Writes etcd's configuration file, and resolves when etcd may start.
 * If the member has lost its volume, this first waits for the managers to replace it.
 * @throws OperatingError with the code that is also written to the container's termination message.
 */
export async function prepareMember(options: PrepareMemberOptions, deps: PrepareMemberDeps): Promise<void> {
  const { isBootstrapped, configFile, flags } = options;
  const dataDirectory = textOf(flags, "data-dir");
  quarantineAbandoned(options, deps);
  const start = chooseStart({ hasLog: hasLog(dataDirectory), isBootstrapped });
  deps.logger.info({ start, dataDirectory }, "chose how to start this etcd member");
  if (start === "bootstrap") writeAtomically(tokenFileOf(configFile), tokenOf(flags));
  if (start !== "ask") return writeAtomically(configFile, configFileOf(flags));
  const volumeId = readVolumeId(join(dirname(configFile), "etcd-volume.json"), deps.makeVolumeId);
  const members = await askUntilReplaced(options, deps, volumeId);
  writeAtomically(configFile, configFileOf(joining(flags, members)));
}

/**
 * Renames the data of a member that has tried to start a new cluster, if its peers have since been adopted as an older one.
 * That happens if its own volume was lost, and theirs were retained. It could never join them with that data.
 */
function quarantineAbandoned(
  { flags, configFile, isBootstrapped }: PrepareMemberOptions,
  deps: PrepareMemberDeps,
): void {
  const tokenFile = tokenFileOf(configFile);
  if (!existsSync(tokenFile) || readFileSync(tokenFile, "utf8") === tokenOf(flags)) return;
  const dataDirectory = textOf(flags, "data-dir");
  // Before the adoption, it is the retained members whose token differs. They keep their data.
  if (isBootstrapped && hasLog(dataDirectory)) {
    const to = `${dataDirectory}-abandoned-${deps.clock.wallMs()}`;
    renameSync(dataDirectory, to);
    deps.logger.warn({ to }, "quarantined the data of an etcd cluster that never started");
  }
  rmSync(tokenFile);
}

/** The file with the token of the etcd cluster that this member has helped to start. */
function tokenFileOf(configFile: string): string {
  return join(dirname(configFile), "etcd-token");
}

function tokenOf(flags: EtcdFlags): string {
  return String(flags["initial-cluster-token"] ?? "");
}

async function askUntilReplaced(options: PrepareMemberOptions, deps: PrepareMemberDeps, volumeId: string) {
  const name = textOf(options.flags, "name");
  const peerUrl = textOf(options.flags, "initial-advertise-peer-urls");
  for (;;) {
    deps.signal.throwIfAborted();
    // Create a new client for each attempt, because the secret and the certificates may have been rotated.
    const client = deps.connect();
    try {
      const { members } = await client.replaceMember(name, { peerUrl, volumeId });
      return members;
    } catch (error) {
      report(error, options, volumeId);
      deps.logger.info({ error: messageOf(error) }, "the etcd member is not replaced yet");
    } finally {
      client.close();
    }
    await delay(deps.clock, ASK_AGAIN_MS, deps.signal);
  }
}

/**
 * Tells the operator why this etcd member cannot start: writes the termination message, and throws so that the container exits.
 * If this error code was already reported, it just returns, and the caller keeps retrying.
 */
function report(error: unknown, options: PrepareMemberOptions, volumeId: string): void {
  const answered = error instanceof OperatingError && isAnswer(error.code) ? error.code : undefined;
  const code = answered ?? "VolumeLost";
  const { noteFile, reportFile } = options;
  if (existsSync(noteFile) && readFileSync(noteFile, "utf8") === code) return;
  const message = `the volume is empty though the cluster has metadata: ${messageOf(error)}`;
  // Write in place: Kubernetes mounts this single file, so it cannot be replaced by a rename.
  if (reportFile !== "") writeFileSync(reportFile, encodeReport({ code, message, volumeId }));
  writeAtomically(noteFile, code);
  throw new OperatingError(code, message, { cause: error });
}

/**
 * Whether the error code is a decision of the leading manager about replacing this etcd member.
 * Other codes only say that no leading manager was reached. They change too often to be worth reporting each time.
 */
function isAnswer(code: string): boolean {
  return ["MemberRefused", "MemberPending", "NotSupported"].includes(code);
}

function hasLog(dataDirectory: string): boolean {
  const folder = join(dataDirectory, "member", "wal");
  return existsSync(folder) && readdirSync(folder).some((file) => file.endsWith(".wal"));
}

function textOf(flags: EtcdFlags, name: string): string {
  const value = flags[name];
  if (typeof value === "string" && value !== "") return value;
  throw new OperatingError("InvalidOption", `etcd's flags lack --${name}`);
}

const volumeSchema = z.object({ id: z.string().regex(/^[0-9a-f]{32}$/) });

/** Reads the volume's id from a file on the volume, creating the id on first use. */
function readVolumeId(file: string, makeId: () => string): string {
  const kept = existsSync(file) ? decodeJson(volumeSchema, readFileSync(file, "utf8")) : undefined;
  if (kept?.ok) return kept.value.id;
  const id = makeId();
  writeAtomically(file, JSON.stringify({ id }));
  return id;
}

/** Writes a file atomically: after a crash, it has either the old or the new contents. */
function writeAtomically(file: string, text: string): void {
  mkdirSync(dirname(file), { recursive: true });
  replaceFile(file, text);
}

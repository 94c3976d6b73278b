/**
 * Runs before a member of etcd, on its volume: decides how it starts, and leaves etcd's configuration beside its data.
 * A volume that was emptied under a running pod has no configuration either, so etcd cannot start on it by itself.
 * Where the data are lost it asks the managers until they have exchanged the member. It ends, once for each new reason,
 * with a report: a container that runs has no other way to say why it waits.
 */

import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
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
  /** As for the first start; `name`, `data-dir` and `initial-advertise-peer-urls` must be there. */
  readonly flags: EtcdFlags;
  /** Where etcd reads its configuration; on the volume. */
  readonly configFile: string;
  /** Whether the cluster's metadata exist. */
  readonly isBootstrapped: boolean;
  /** Where the report is left; "": nowhere. */
  readonly reportFile: string;
  /** Where it keeps what it reported last; it goes with the pod. */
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

/** Resolves when etcd may start. @throws OperatingError of the code that the report has. */
export async function prepareMember(options: PrepareMemberOptions, deps: PrepareMemberDeps): Promise<void> {
  const { isBootstrapped, configFile, flags } = options;
  const dataDirectory = textOf(flags, "data-dir");
  const start = chooseStart({ hasLog: hasLog(dataDirectory), isBootstrapped });
  deps.logger.info({ start, dataDirectory }, "chose how to start this etcd member");
  if (start !== "ask") return writeWhole(configFile, configFileOf(flags));
  const volumeId = readVolumeId(join(dirname(configFile), "etcd-volume.json"), deps.makeVolumeId);
  const members = await askUntilReplaced(options, deps, volumeId);
  writeWhole(configFile, configFileOf(joining(flags, members)));
}

async function askUntilReplaced(options: PrepareMemberOptions, deps: PrepareMemberDeps, volumeId: string) {
  const name = textOf(options.flags, "name");
  const peerUrl = textOf(options.flags, "initial-advertise-peer-urls");
  for (;;) {
    deps.signal.throwIfAborted();
    // Anew each time: secret and certificates are renewed meanwhile.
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

/** Throws where the reason is another than the one that was reported last. */
function report(error: unknown, options: PrepareMemberOptions, volumeId: string): void {
  const answered = error instanceof OperatingError && isAnswer(error.code) ? error.code : undefined;
  const code = answered ?? "VolumeLost";
  const { noteFile, reportFile } = options;
  if (existsSync(noteFile) && readFileSync(noteFile, "utf8") === code) return;
  const message = `the volume is empty though the cluster has metadata: ${messageOf(error)}`;
  // Not whole-file: Kubernetes mounts this one file.
  if (reportFile !== "") writeFileSync(reportFile, encodeReport({ code, message, volumeId }));
  writeWhole(noteFile, code);
  throw new OperatingError(code, message, { cause: error });
}

/** Whether a leading manager said so. Others are about who could be asked, and change by the second. */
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

/** The volume's own name, made at the first look and kept on it. */
function readVolumeId(file: string, makeId: () => string): string {
  const kept = existsSync(file) ? decodeJson(volumeSchema, readFileSync(file, "utf8")) : undefined;
  if (kept?.ok) return kept.value.id;
  const id = makeId();
  writeWhole(file, JSON.stringify({ id }));
  return id;
}

/** All of it or, after a crash, what was there before. */
function writeWhole(file: string, text: string): void {
  mkdirSync(dirname(file), { recursive: true });
  replaceFile(file, text);
}

/**
 * `pika etcd-member`: runs before each start of a member of the etcd that the operator manages.
 * It prepares the member, and exits once it is safe to start etcd.
 */

import { readFileSync } from "node:fs";
import { z } from "zod";
import { randomHex } from "../node/base/auth/mac.ts";
import { SystemClock } from "../node/base/clock.ts";
import { decodeJson } from "../node/base/decode.ts";
import { OperatingError } from "../node/base/errors.ts";
import { replaceFile } from "../node/base/files/whole-file.ts";
import { createLogger } from "../node/base/log.ts";
import { flagName, type OptionValues } from "../node/base/options.ts";
import { connectManagers } from "./connect-managers.ts";
import { type EnvironmentSettings, readEnvironment } from "./etcd-member-environment.ts";
import type { etcdMemberOptions } from "./etcd-member-options.ts";
import { prepareMember } from "./manager/member/prepare-member.ts";

const flagsSchema = z.record(z.string(), z.union([z.string(), z.number(), z.boolean()]));

/** Resolves when etcd may start. @throws OperatingError that names the blocker. */
export async function runEtcdMember(
  options: OptionValues<typeof etcdMemberOptions>,
  deps: { readonly signal: AbortSignal; readonly environment: Readonly<Record<string, string | undefined>> },
): Promise<void> {
  for (const name of ["configFile", "noteFile"] as const) {
    if (options[name] === "") throw new OperatingError("InvalidOption", `--${flagName(name)} is missing`);
  }
  const flags = decodeJson(flagsSchema, options.etcdFlags);
  if (!flags.ok) throw new OperatingError("InvalidOption", `--etcd-flags, ${flags.path}: ${flags.message}`);
  const clock = new SystemClock({ keepsAlive: true });
  const logger = createLogger({ level: options.logLevel, fields: { process: "etcd-member" } });
  const { managers: urls, secretFile, innerTlsDir } = options;
  const { settings, ignored } = readEnvironment(deps.environment, new Set(Object.keys(flags.value)));
  for (const message of ignored) logger.warn({}, message);
  const access = { urls, secretFile, ...(innerTlsDir === "" ? {} : { innerTlsDir }) };
  await prepareMember(
    {
      flags: flags.value,
      configFile: options.configFile,
      isBootstrapped: options.clusterId !== "",
      reportFile: options.reportFile,
      noteFile: options.noteFile,
    },
    {
      connect: () => connectManagers(access, clock),
      makeVolumeId: () => randomHex(16),
      clock,
      logger,
      signal: deps.signal,
    },
  );
  addSettings(options.configFile, settings);
}

/**
 * Merges settings into etcd's configuration file, and keeps the existing keys of nested sections.
 * The file is safe to rewrite, because etcd starts only after this process has exited successfully.
 */
function addSettings(file: string, added: EnvironmentSettings["settings"]): void {
  const configuration = JSON.parse(readFileSync(file, "utf8")) as Record<string, unknown>;
  for (const [name, value] of Object.entries(added)) {
    const before = configuration[name];
    const isSection = typeof before === "object" && before !== null && typeof value === "object";
    configuration[name] = isSection ? { ...value, ...before } : value;
  }
  replaceFile(file, JSON.stringify(configuration, null, 2));
}

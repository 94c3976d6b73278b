/** The options that say where an archive is and what to take from it. Every verb that reads an archive has them. */

import { type Command, InvalidArgumentError, Option } from "commander";
import { type ProxyEnvironment, readProxies } from "../../../node/base/network/proxy-choice.ts";
import { backupNameSchema } from "../../../node/meta/api/backup-api.ts";
import { parseClusterId } from "../../../node/meta/ids.ts";
import { ADDRESSING_STYLES } from "../../api/v1alpha1/archive-location.ts";
import { dataDir } from "../cluster-flags.ts";
import type { Variables } from "../local/supervisor.ts";

/** The location of an archive. An empty string means that the field is not set. */
export interface ArchiveLocation {
  readonly url: string;
  readonly endpoint: string;
  readonly region: string;
  readonly caFile: string;
  readonly addressingStyle?: string | undefined;
  readonly proxies?: ProxyEnvironment;
}

export interface ArchiveFlags extends Partial<Omit<ArchiveLocation, "proxies">> {
  readonly dataDir: string;
  readonly cluster?: string;
  readonly clusterId?: string;
}

export interface ArchiveDeps {
  readonly environment: Variables;
  /** Changes this process's environment, from which the S3 client takes its credentials. */
  readonly setVariables: (variables: Variables) => void;
}

export const ARCHIVE_HELP = `
Without --url, the archive and its credentials are those of spec.backup of the local cluster, which need not be running.
Otherwise credentials come from the AWS configuration, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
HTTPS_PROXY, HTTP_PROXY and NO_PROXY apply to the store and to STS.`;

export function addArchiveOptions(command: Command): Command {
  return command
    .option("--url <url>", "the archive: s3://bucket/prefix or file:///directory")
    .option("--endpoint <url>", "URL of an S3 server other than AWS")
    .option("--region <name>", "region of the bucket (default: that of the AWS configuration)")
    .addOption(
      new Option(
        "--addressing-style <style>",
        "where requests name the bucket (default: Path with --endpoint)",
      ).choices(ADDRESSING_STYLES),
    )
    .option("--ca-file <file>", "CA certificates (PEM) that verify the endpoint")
    .option("--cluster-id <id>", "id of the archived cluster, if the archive has several", parseId)
    .addOption(dataDir())
    .addOption(
      new Option("--cluster <name>", "name of a local cluster; required if there are several").conflicts("url"),
    )
    .addHelpText("after", ARCHIVE_HELP);
}

/**
 * Returns the location of the archive at `--url`, or else of the local cluster's archive.
 * Flags such as `--region` override the local cluster's settings.
 */
export async function findArchive(flags: ArchiveFlags, deps: ArchiveDeps): Promise<ArchiveLocation> {
  let base: ArchiveLocation = { url: flags.url ?? "", endpoint: "", region: "", caFile: "" };
  if (flags.url === undefined) {
    const local = (await import("./local-archive.ts")).findLocalArchive(flags.dataDir, flags.cluster);
    deps.setVariables(local.variables);
    base = local;
  }
  const {
    endpoint = base.endpoint,
    region = base.region,
    caFile = base.caFile,
    addressingStyle = base.addressingStyle,
  } = flags;
  return { url: base.url, endpoint, region, caFile, addressingStyle, proxies: readProxies(deps.environment) };
}

export function parseBackupName(text: string): string {
  if (backupNameSchema.safeParse(text).success) return text;
  throw new InvalidArgumentError(
    "expected at most 200 lower-case letters, digits, '.' and '-', with a letter or digit at each end.",
  );
}

export function parseId(text: string): string {
  if (parseClusterId(text) !== undefined) return text;
  throw new InvalidArgumentError("expected 32 lower-case hex digits, as `pika backup list` prints them.");
}

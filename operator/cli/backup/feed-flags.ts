/** The options of `pika import --follow --changes`: where the source table's archive is, and where its managers are. */

import { type Command, Option } from "commander";
import { messageOf, OperatingError } from "../../../node/base/errors.ts";
import { readProxies } from "../../../node/base/network/proxy-choice.ts";
import { ADDRESSING_STYLES } from "../../api/v1alpha1/archive-location.ts";
import { collect, findManagers, type ManagerAccess } from "../cluster-flags.ts";
import { DEFAULT_DATA_DIR } from "../local/state-directory.ts";
import type { ArchiveDeps, ArchiveLocation } from "./archive-flags.ts";

export interface FeedArchive {
  readonly location: ArchiveLocation;
  readonly managers: ManagerAccess;
}

interface FeedFlags {
  readonly follow: boolean;
  readonly changes?: string;
  readonly changesEndpoint?: string;
  readonly changesRegion?: string;
  readonly changesAddressingStyle?: string;
  readonly changesCaFile?: string;
  readonly sourceManager?: string[];
  readonly sourceSecretFile?: string;
  readonly sourceInnerTlsDir?: string;
  readonly sourceDataDir?: string;
  readonly sourceCluster?: string;
}

function listDetails(): Option[] {
  return [
    new Option("--changes-endpoint <url>", "URL of that archive's S3 server, if it is not AWS"),
    new Option("--changes-region <name>", "region of that archive's bucket"),
    new Option("--changes-addressing-style <style>", "where requests name that bucket").choices(ADDRESSING_STYLES),
    new Option("--changes-ca-file <file>", "CA certificates (PEM) that verify that endpoint"),
    new Option("--source-manager <url>", "with --changes: manager URLs of a source that is not local").argParser(
      collect,
    ),
    new Option("--source-secret-file <file>", "file with that cluster's secret; required with --source-manager"),
    new Option("--source-inner-tls-dir <dir>", "directory with its internal TLS files, for --source-manager https://…"),
    new Option("--source-data-dir <dir>", `with --changes: directory of a local source (default: ${DEFAULT_DATA_DIR})`),
    new Option("--source-cluster <name>", "name of that local cluster; required if several are running"),
  ];
}

export function addFeedOptions(command: Command): void {
  command.option("--changes <url>", "with --follow and a table as the source: take the changed keys from its archive");
  for (const option of listDetails()) command.addOption(option);
}

/**
 * Parses `--changes` and its related flags. Returns where the source table's archive is and how to reach its managers, or
 * undefined without `--changes`.
 * @throws OperatingError if the flags do not identify the managers.
 */
export function readFeedArchive(command: Command, deps: Pick<ArchiveDeps, "environment">): FeedArchive | undefined {
  const flags = command.opts<FeedFlags>();
  if (flags.changes === undefined) {
    const stray = listDetails().find((option) => command.getOptionValue(option.attributeName()) !== undefined);
    if (stray !== undefined) command.error(`error: ${stray.long} needs --changes`);
    return undefined;
  }
  if (!flags.follow) command.error("error: --changes needs --follow");
  const { changesEndpoint: endpoint = "", changesRegion: region = "", changesCaFile: caFile = "" } = flags;
  const store = { url: flags.changes, endpoint, region, caFile, addressingStyle: flags.changesAddressingStyle };
  return { location: { ...store, proxies: readProxies(deps.environment) }, managers: readManagers(command, flags) };
}

function readManagers(command: Command, flags: FeedFlags): ManagerAccess {
  const { sourceManager: urls = [], sourceSecretFile: secretFile, sourceInnerTlsDir: innerTlsDir } = flags;
  if (urls.length > 0) {
    if (secretFile === undefined) command.error("error: --source-manager also needs --source-secret-file");
    if (!urls.every((url) => url.startsWith(innerTlsDir === undefined ? "http://" : "https://")))
      command.error("error: --source-manager must begin with http://, or with https:// and --source-inner-tls-dir");
    return { urls, secretFile, ...(innerTlsDir !== undefined && { innerTlsDir }) };
  }
  if (innerTlsDir !== undefined) command.error("error: --source-inner-tls-dir needs --source-manager");
  const local = { dataDir: flags.sourceDataDir ?? DEFAULT_DATA_DIR, manager: [] };
  try {
    return findManagers(flags.sourceCluster, { ...local, ...(secretFile !== undefined && { secretFile }) });
  } catch (error) {
    const remedy = "pass --source-manager, or --source-data-dir and --source-cluster";
    const problem = `--changes needs the managers of the source (${messageOf(error)})`;
    throw new OperatingError("MissingOption", `${problem}: ${remedy}`, { cause: error });
  }
}

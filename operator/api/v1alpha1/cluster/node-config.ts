/**
 * `spec.nodes.config`: which of its options nodes take over while they run, and which are flags of their start, by the
 * table of options that the program has. Pure.
 * An option that becomes live in a later release leaves the flags, and with them the inputs of pods: that release must
 * leave it there for clusters of earlier versions, or their nodes are renewed.
 */

import { messageOf } from "../../../../node/base/errors.ts";
import { flagName, type OptionSpec, type OptionTable, readOptions } from "../../../../node/base/options.ts";
import { toWholeSize } from "../../../../node/base/text/sizes.ts";

export type NodeConfig = Readonly<Record<string, string | number>>;

/** The options that the operator or `pika up` sets. */
const OWN_OPTIONS: ReadonlySet<string> = new Set([
  "host",
  "port",
  "peerPort",
  "httpPort",
  "name",
  "announceHost",
  "announcePort",
  "zone",
  "machine",
  "dataDir",
  "engine",
  "managers",
  "secretFile",
  "innerTlsDir",
  "tlsDir",
  "tlsMode",
  "tlsClientCaFile",
  "standaloneSlots",
  "clientRouting",
  "redisVersion",
  "modules",
  "orderedKeys",
  "passwordFile",
  "protectedMode",
]);

/** The version that introduced an option. Nodes of earlier versions do not start with its flag. */
const ADDED_IN: Readonly<Record<string, string>> = {
  memoryBytes: "0.2.0",
  busyReplyMs: "0.2.0",
  scriptLimitMs: "0.2.0",
  dataCheckSeconds: "0.3.0",
  metricsTables: "0.3.0",
  ioThreads: "0.4.0",
  compression: "0.6.0",
};

/** The options in `config` that not all versions have, each with its first one. */
export function addedOptions(config: NodeConfig): { readonly option: string; readonly since: string }[] {
  return Object.keys(config).flatMap((option) => {
    const since = ADDED_IN[option];
    return since === undefined ? [] : [{ option, since }];
  });
}

export interface ConfigFault {
  readonly option: string;
  /** With what is allowed. */
  readonly message: string;
}

/** The first option that is wrong. */
export function findConfigFault(config: NodeConfig, table: OptionTable): ConfigFault | undefined {
  const given = Object.fromEntries(Object.entries(table).filter(([name]) => !OWN_OPTIONS.has(name)));
  for (const [option, value] of Object.entries(config)) {
    if (OWN_OPTIONS.has(option)) return { option, message: "is set by what starts the nodes; leave it out" };
    try {
      readOptions(given, [{ describe: () => "", values: { [option]: value } }]);
    } catch (error) {
      return { option, message: messageOf(error).trim() };
    }
  }
  return undefined;
}

/** What nodes take over while they run, by option. */
export function liveConfigOf(config: NodeConfig, table: OptionTable): Readonly<Record<string, string>> {
  return Object.fromEntries(
    sorted(config)
      .filter(([name]) => table[name]?.isLive === true)
      .map(([name, value]) => [name, formatValue(value, table[name])]),
  );
}

/** What nodes are started with, by flag, in the order of the options' names. */
export function startFlagsOf(config: NodeConfig, table: OptionTable): Readonly<Record<string, string>> {
  return Object.fromEntries(
    sorted(config)
      .filter(([name]) => table[name]?.isLive !== true)
      .map(([name, value]) => [flagName(name), formatValue(value, table[name])]),
  );
}

/** Nodes before 0.4.0 refuse a size with a fraction. */
function formatValue(value: string | number, spec: OptionSpec | undefined): string {
  return spec?.kind === "bytes" ? toWholeSize(String(value)) : String(value);
}

function sorted(config: NodeConfig): [string, string | number][] {
  return Object.entries(config).toSorted(([a], [b]) => (a < b ? -1 : 1));
}

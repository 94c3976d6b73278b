/**
 * Splits `spec.nodes.config` into live options, which a running node can apply, and startup flags.
 * `isLive` in the node's option table tells them apart. Pure.
 *
 * If you turn a startup option into a live one, keep passing it as a flag to clusters of the previous release.
 * Dropping the flag would change their pod template, and so restart their nodes.
 */

import { messageOf } from "../../../../node/base/errors.ts";
import { flagName, type OptionSpec, type OptionTable, readOptions } from "../../../../node/base/options.ts";
import { toWholeSize } from "../../../../node/base/text/sizes.ts";

export type NodeConfig = Readonly<Record<string, string | number>>;

/** The node options that users may not set in `spec.nodes.config`, because the operator or `pika up` controls them. */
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
  "trustedNetwork",
  "tlsDir",
  "tlsMode",
  "tlsClientCaFile",
  "standaloneSlots",
  "clientRouting",
  "redisVersion",
  "modules",
  "orderedKeys",
  "keyCount",
  "passwordFile",
  "protectedMode",
]);

export interface ConfigFault {
  readonly option: string;
  /** Describes the problem and the allowed values. */
  readonly message: string;
}

/** Returns the error of the first invalid option in `config`, or undefined if all are valid. */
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

/** The values of the live options, which nodes apply without a restart, by option name. */
export function liveConfigOf(config: NodeConfig, table: OptionTable): Readonly<Record<string, string>> {
  return Object.fromEntries(
    sorted(config)
      .filter(([name]) => table[name]?.isLive === true)
      .map(([name, value]) => [name, formatValue(value, table[name])]),
  );
}

/**
 * Returns the configured options that a node reads only at startup, as a map from flag name to value.
 * The entries are sorted by option name.
 */
export function startFlagsOf(config: NodeConfig, table: OptionTable): Readonly<Record<string, string>> {
  return Object.fromEntries(
    sorted(config)
      .filter(([name]) => table[name]?.isLive !== true)
      .map(([name, value]) => [flagName(name), formatValue(value, table[name])]),
  );
}

/** Formats an option's value. A size is written as a whole number, because that spelling is part of the pods' input hash. */
function formatValue(value: string | number, spec: OptionSpec | undefined): string {
  return spec?.kind === "bytes" ? toWholeSize(String(value)) : String(value);
}

function sorted(config: NodeConfig): [string, string | number][] {
  return Object.entries(config).toSorted(([a], [b]) => (a < b ? -1 : 1));
}

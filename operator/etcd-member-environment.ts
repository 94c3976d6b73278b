/**
 * Converts a member's `ETCD_…` environment variables to settings of etcd's configuration file, because etcd ignores the
 * environment when it has such a file. Pure.
 * Variables are strings, but the file needs typed JSON: durations in nanoseconds, lists as arrays, and some options nested in
 * sections (etcd 3.6, server/embed/config.go).
 * Variables for the member's identity and the location of its data are ignored, because the operator sets those.
 */

type Value = string | number | boolean | readonly string[];

export interface EnvironmentSettings {
  /** The settings in the form of the configuration file, including its nested sections. */
  readonly settings: Readonly<Record<string, Value | Readonly<Record<string, Value>>>>;
  /** Variables that are left out, each with the reason. */
  readonly ignored: readonly string[];
}

const LISTS = new Set(["cipher-suites", "log-outputs", "peer-cert-allowed-cn"]);

/** The settings that stay strings even if the value looks like a number or a duration. */
const TEXTS = new Set([
  "auth-token",
  "auto-compaction-retention",
  "distributed-tracing-address",
  "distributed-tracing-instance-id",
  "distributed-tracing-service-name",
  "experimental-distributed-tracing-address",
  "experimental-distributed-tracing-instance-id",
  "experimental-distributed-tracing-service-name",
]);

/** The boolean settings, which also accept 1 and 0. */
const SWITCHES = new Set([
  "auto-tls",
  "enable-distributed-tracing",
  "enable-log-rotation",
  "enable-pprof",
  "experimental-compact-hash-check-enabled",
  "experimental-enable-distributed-tracing",
  "experimental-enable-lease-checkpoint",
  "experimental-enable-lease-checkpoint-persist",
  "experimental-initial-corrupt-check",
  "experimental-memory-mlock",
  "experimental-peer-skip-client-san-verification",
  "experimental-stop-grpc-service-on-defrag",
  "experimental-txn-mode-write-with-shared-buffer",
  "force-new-cluster",
  "initial-election-tick-advance",
  "memory-mlock",
  "peer-auto-tls",
  "peer-skip-client-san-verification",
  "pre-vote",
  "socket-reuse-address",
  "socket-reuse-port",
  "strict-reconfig-check",
  "unsafe-no-fsync",
]);

/** Maps an option to its section and key in etcd's configuration file. Options that are not listed are top-level settings. */
const PLACES: Readonly<Record<string, readonly [section: string, key: string]>> = {
  "auto-tls": ["client-transport-security", "auto-tls"],
  "client-cert-file": ["client-transport-security", "client-cert-file"],
  "client-key-file": ["client-transport-security", "client-key-file"],
  "peer-auto-tls": ["peer-transport-security", "auto-tls"],
  "peer-cert-allowed-cn": ["peer-transport-security", "allowed-cn"],
  "peer-client-cert-file": ["peer-transport-security", "client-cert-file"],
  "peer-client-key-file": ["peer-transport-security", "client-key-file"],
  "peer-skip-client-san-verification": ["peer-transport-security", "skip-client-san-verification"],
  "socket-reuse-address": ["socket-options", "reuse-address"],
  "socket-reuse-port": ["socket-options", "reuse-port"],
};

/** The etcd options that users may not override: the configuration file, the WAL directory and member discovery. */
const OWN = /^(config-file|wal-dir|discovery(-.*)?)$/;
/** Options that etcd accepts only as flags, and not in its configuration file. */
const FLAGS_ONLY = new Set(["client-crl-file", "peer-crl-file", "raft-read-timeout", "raft-write-timeout"]);

/**
 * Converts `ETCD_…` environment variables to settings for etcd's configuration file.
 * @param given the etcd options that the operator sets itself. Variables for these options are ignored.
 */
export function readEnvironment(
  environment: Readonly<Record<string, string | undefined>>,
  given: ReadonlySet<string>,
): EnvironmentSettings {
  const settings: Record<string, Value | Record<string, Value>> = {};
  const ignored: string[] = [];
  for (const [variable, text] of Object.entries(environment).toSorted(([a], [b]) => (a < b ? -1 : 1))) {
    const [, rest] = /^ETCD_([A-Z0-9_]+)$/.exec(variable) ?? [];
    if (rest === undefined || text === undefined || text === "") continue;
    const option = rest.toLowerCase().replaceAll("_", "-");
    if (given.has(option) || OWN.test(option)) {
      ignored.push(`${variable} is ignored: the operator sets this itself`);
    } else if (FLAGS_ONLY.has(option)) {
      ignored.push(`${variable} is ignored: etcd's configuration file has no such setting`);
    } else {
      const [section, key] = PLACES[option] ?? [];
      if (section === undefined || key === undefined) settings[option] = readValue(option, text);
      else settings[section] = { ...(settings[section] as Record<string, Value>), [key]: readValue(option, text) };
    }
  }
  return { settings, ignored };
}

function readValue(option: string, text: string): Value {
  if (LISTS.has(option)) return text.split(",");
  if (TEXTS.has(option)) return text;
  if (SWITCHES.has(option) && /^[01tf]$/i.test(text)) return /^[1t]$/i.test(text);
  if (/^(true|false)$/i.test(text)) return text.toLowerCase() === "true";
  if (/^\d{1,15}$/.test(text)) return Number(text);
  return readDuration(text) ?? text;
}

const NANOSECONDS: Readonly<Record<string, number>> = {
  ns: 1,
  us: 1e3,
  µs: 1e3,
  ms: 1e6,
  s: 1e9,
  m: 60e9,
  h: 3600e9,
};

/** Parses a Go duration, such as 1m30s, into nanoseconds. Undefined if the text is not a duration. */
function readDuration(text: string): number | undefined {
  if (!/^(\d+(\.\d+)?(ns|us|µs|ms|s|m|h))+$/.test(text)) return undefined;
  const parts = [...text.matchAll(/(\d+(?:\.\d+)?)(ns|us|µs|ms|s|m|h)/g)];
  return Math.round(parts.reduce((sum, [, count, unit = ""]) => sum + Number(count) * (NANOSECONDS[unit] ?? 0), 0));
}

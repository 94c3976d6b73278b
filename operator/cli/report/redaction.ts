/**
 * Redacts resources, replies and log lines for a bug report. Secret objects are never passed in. Pure. It removes:
 * - passwords and password hashes;
 * - user-supplied environment variables, arguments and annotations;
 * - the keys and values of tables.
 */

import { isFields } from "../../../node/base/plain-data.ts";
import { parseObject } from "../logs/log-line.ts";

export const REDACTED = "[redacted]";

type Fields = Readonly<Record<string, unknown>>;

/** Matches the names of fields that hold a secret or a table's keys. References such as `passwordSecretRef` do not match. */
const SECRET_FIELD = /(password|passwd|requirepass|token|secret|secretIds|hash(es)?|(split|first)Keys)$/i;
/**
 * Matches the annotations that need no redaction, because Kubernetes or the operator writes them.
 * It does not match `last-applied-configuration`, which is a copy of the user's manifest.
 */
const KNOWN_ANNOTATION =
  /^(pika\.io|([a-z.]+\.)?kubernetes\.io)\/(?!last-applied-configuration|description|change-cause)/;
/** The containers whose arguments come from the operator and not from the user, so they need no redaction. */
const OWN_CONTAINERS: readonly unknown[] = [
  "node",
  "manager",
  "etcd",
  "member",
  "archiver",
  "restore",
  "replicator",
  "operator",
];
/**
 * The log fields to redact because clients supply their content. `user` may hold a password that was typed as the user name.
 * `text` holds what a Lua script passed to `redis.log`.
 */
const CLIENT_FIELDS = ["user", "text", "value", "keys", "args", "argv", "channel"];

const QUOTED = String.raw`"(?:[^"\\]|\\.)*(?:"|$)`;
const IN_TEXT: readonly (readonly [RegExp, string])[] = [
  [/(:\/\/)[^\s/]*@/g, `$1${REDACTED}@`],
  [/([?&][\w-]*(?:token|signature|credential|key|secret|password)=)[^\s&"]*/gi, `$1${REDACTED}`],
  [new RegExp(String.raw`\b(key|field|member|group|consumer|library) ${QUOTED}`, "g"), `$1 ${REDACTED}`],
  [/(with args beginning with).*/g, `$1 ${REDACTED}`],
  // An error about invalid split keys quotes the keys after the field's name. Redact from the first quote to the end of the line.
  [/((?:split|first)Keys\b[^"'\n]*)["'][^\n]*/g, `$1${REDACTED}`],
  // A container's status, or a condition, can quote the container's last JSON log lines.
  // Redact the fields of those lines that may contain user data.
  [new RegExp(`("(?:${CLIENT_FIELDS.join("|")}|message|stack)":)${QUOTED}`, "g"), `$1"${REDACTED}"`],
];

/** Redacts a message, which may quote a URL, a key or a log line. */
export function redactText(text: string): string {
  return IN_TEXT.reduce((result, [pattern, replacement]) => result.replaceAll(pattern, replacement), text);
}

/** Redacts a Kubernetes resource or a manager's reply. */
export function redactData(data: unknown): unknown {
  if (typeof data === "string") return redactText(data);
  if (Array.isArray(data)) return data.map(redactData);
  if (!isFields(data)) return data;
  const kept = Object.entries(data).filter(([name]) => name !== "managedFields");
  return Object.fromEntries(kept.map(([name, value]) => [name, redactField(name, value, data)]));
}

function redactField(name: string, value: unknown, owner: Fields): unknown {
  if (name === "acceptedSpec") return redactData(parseObject(String(value)) ?? REDACTED);
  if (name === "annotations" && isFields(value)) {
    const redact = ([key, text]: [string, unknown]) => [key, KNOWN_ANNOTATION.test(key) ? text : REDACTED];
    return redactData(Object.fromEntries(Object.entries(value).map(redact)));
  }
  if ((name === "env" || name === "httpHeaders") && Array.isArray(value))
    return value.map((item) => redactData(isFields(item) && "value" in item ? { ...item, value: REDACTED } : item));
  if ((name === "args" || name === "command") && !OWN_CONTAINERS.includes(owner.name)) return REDACTED;
  // The patterns of `kubectl pika restore` may be names of keys.
  if (name === "args" && Array.isArray(value))
    return value.map((word) => (String(word).startsWith("--match=") ? `--match=${REDACTED}` : redactData(word)));
  // Redact a container's termination message entirely. Selective redaction would be unreliable, because the message may be cut in
  // mid-line, or come from a sidecar with an unknown log format.
  if (name === "message" && "exitCode" in owner) return REDACTED;
  if ((name === "options" || name === "volumeAttributes") && "driver" in owner) return REDACTED;
  const isText = typeof value === "string" || (Array.isArray(value) && value.length > 0);
  const isRevision = name === "controller-revision-hash" || name === "pod-template-hash";
  return isText && SECRET_FIELD.test(name) && !isRevision ? REDACTED : redactData(value);
}

export function redactLogLine(text: string): string {
  const line = parseObject(text);
  // A line that is not JSON comes from a restore or a crash. It may quote user data, so redact every quoted string.
  if (line === undefined) return redactText(text).replaceAll(new RegExp(`${QUOTED}|'[^']*'`, "g"), REDACTED);
  // In the operator's log, `key` is the name of a resource and not a Redis key, so it is kept.
  const names = "controller" in line ? CLIENT_FIELDS : [...CLIENT_FIELDS, "key"];
  const hidden = names.filter((name) => name in line).map((name) => [name, REDACTED]);
  // The error of a failed client command may quote the command's arguments, so only its stack frames are kept.
  // Such a log line has the field `isOfCommand`. Log files of releases up to 0.5.0 lack it, so the message is checked too.
  const isOfCommand = line.isOfCommand === true || String(line.msg).includes("command failed");
  return JSON.stringify(
    redactData({ ...line, ...Object.fromEntries(hidden), ...(isOfCommand && { error: framesOf(line.error) }) }),
  );
}

/** Keeps only an error's type, code and stack frames, because the message may quote a command's arguments. */
function framesOf(error: unknown): Fields {
  const { type, code, stack } = isFields(error) ? error : ({} as Fields);
  const frames = String(stack).match(/^ {4}at .*:\d+:\d+\)?$/gm) ?? [];
  return { type, code, message: REDACTED, stack: frames.join("\n") };
}

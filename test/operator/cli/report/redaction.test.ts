import { expect, test } from "vitest";
import { type LogFields, silentLogger } from "../../../../node/base/log.ts";
import { failureText } from "../../../../node/calls/replies/refusals.ts";
import { logPart, MAX_LOG_CHARS } from "../../../../operator/cli/report/log-part.ts";
import { redactData, redactLogLine } from "../../../../operator/cli/report/redaction.ts";

test.each<[string, unknown]>([
  ["an environment variable's value", { env: [{ name: "kept", value: "PLANTED" }] }],
  ["a probe's header", { httpHeaders: [{ name: "kept", value: "PLANTED" }] }],
  ["a sidecar's arguments", { name: "kept", args: ["PLANTED"], lifecycle: { exec: { command: ["PLANTED"] } } }],
  [
    "the password of a URL in a Pika container's arguments",
    { name: "restore", args: ["redis://orders:PLANTED@kept:6379"] },
  ],
  ["the pattern of a restore", { name: "restore", args: ["--match=PLANTED", "--table", "kept"] }],
  ["the signature of a presigned URL", { endpoint: "https://kept/?X-Amz-Signature=PLANTED" }],
  [
    "the last-applied-configuration annotation",
    { annotations: { "kubectl.kubernetes.io/last-applied-configuration": "PLANTED", "pika.io/zone": "kept" } },
  ],
  ["the hash of credentials", { annotations: { "pika.io/credentials-hash": "PLANTED" }, name: "kept" }],
  ["hashes of passwords", { adminPasswordHashes: ["PLANTED"], passwordSecretRef: { name: "kept", key: "password" } }],
  ["a container's termination message", { terminated: { exitCode: 1, reason: "kept", message: "PLANTED" } }],
  ["split keys", { spec: { splitKeys: ["PLANTED"] }, table: { firstKeys: ["", "PLANTED"] }, name: "kept" }],
  [
    "split keys in an error message",
    { message: 'kept: spec.splitKeys[1]: "\u2028PLANTED" must come before "PLANTED"' },
  ],
  [
    "split keys in the message about an orphaned table",
    { message: 'distribution: Range, splitKeys: ["PLANTED","PLANTED"]\nkept' },
  ],
  ["a key name in a condition's message", { message: 'the key "PLANTED" of database 0 is kept' }],
  ["a log line in a condition", { message: 'kept: {"level":"warn","text":"PLA\\"PLANTED' }],
])("redactData removes %s", (_, data) => {
  const text = JSON.stringify(redactData(data));
  expect(text).not.toContain("PLANTED");
  expect(text).toContain("kept");
});

test.each([
  '{"text":"PLANTED","msg":"kept"}',
  '{"user":"PLANTED","key":"PLANTED","msg":"kept"}',
  '{"controller":"cluster","key":"shop/kept","error":{"message":"GET https://u:PLANTED@host"},"msg":"failed"}',
  '{"error":{"message":"PLANTED","stack":"Error: PLANTED\\n    at kept (a.ts:1:2)"},"msg":"a command failed"}',
  '{"error":{"message":"PLANTED","stack":"Error: PLANTED\\n    at kept (a.ts:1:2)"},"isOfCommand":true,"msg":"any"}',
  `pika: kept: "PLANTED": ERR no such key 'PLANTED'`,
  '{"msg":"cut","text":"PLANTED',
])("sensitive values are redacted from a log line: %s", (line) => {
  expect(redactLogLine(line)).not.toContain("PLANTED");
  if (line.includes("kept")) expect(redactLogLine(line)).toContain("kept");
});

test("a failed command's error is redacted from a log line, regardless of the line's `msg` field", () => {
  const lines: string[] = [];
  const error = (fields: LogFields): void => void lines.push(JSON.stringify({ ...fields, msg: "any" }));
  failureText({ message: "PLANTED" }, { ...silentLogger, error });
  expect(lines.map(redactLogLine)).toEqual([expect.not.stringContaining("PLANTED")]);
});

test("a report truncates a long log to its newest lines, and says how many were dropped", async () => {
  const filler = "x".repeat(MAX_LOG_CHARS / 4 - 10);
  const part = logPart("etcd-0/member", async function* () {
    for (let index = 0; index < 11; index++) yield { text: `${index}${filler}` };
  });
  const text = await part.read(new AbortController().signal);
  expect([part.path, text?.replaceAll(filler, "")]).toEqual([
    "logs/etcd-0.member.log",
    "(7 older lines are left out)\n7\n8\n9\n10\n",
  ]);
});

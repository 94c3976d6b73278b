import { expect, test } from "vitest";
import { hashArchiveSecrets } from "../../../../operator/controllers/backup/archive-secrets.ts";
import { base64 } from "../../../support/operator/cluster-observations.ts";

const KEYS = { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "hunter2" };

function hashOf(texts: Readonly<Record<string, string>> | undefined, more = {}) {
  const data = Object.fromEntries(Object.entries(texts ?? {}).map(([key, text]) => [key, base64(text)]));
  const secrets = { read: async () => texts && { metadata: {}, data } };
  const call = {
    owner: { metadata: { uid: "u" } },
    field: "spec.backup",
    secrets,
    signal: new AbortController().signal,
  };
  return hashArchiveSecrets({ url: "s3://bucket", credentialsSecretRef: { name: "s3" }, ...more }, call);
}

test("the hash of the archive's Secrets changes only if a value that is passed to the pod changes", async () => {
  const first = await hashOf(KEYS);
  expect(first).toMatch(/^[0-9a-f]{32}$/);
  expect(await hashOf({ ...KEYS, note: "x" })).toBe(first);
  expect(await hashOf({ ...KEYS, AWS_SECRET_ACCESS_KEY: "new" })).not.toBe(first);
  expect(await hashOf({ ...KEYS, AWS_SESSION_TOKEN: "t" })).not.toBe(first);
});

test.each([
  [undefined, {}, "SecretNotFound", "spec.backup.credentialsSecretRef: there is no Secret s3"],
  [{ AWS_ACCESS_KEY_ID: "id" }, {}, "SecretNotFound", "has no value for the key AWS_SECRET_ACCESS_KEY"],
  [{ ...KEYS, AWS_SECRET_ACCESS_KEY: "hunter2\n" }, {}, "SecretInvalid", "has a line break"],
  [{ ...KEYS, ca: "no PEM" }, { caSecretRef: { name: "s3", key: "ca" } }, "SecretInvalid", "spec.backup.caSecretRef"],
])("an unusable archive Secret is reported without its values (case %#)", async (...[texts, more, reason, words]) => {
  const fault = await hashOf(texts, more);
  expect(fault).toMatchObject({ reason, message: expect.stringContaining(words) });
  expect(JSON.stringify(fault)).not.toContain("hunter2");
});

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { readSecrets } from "../../../../node/base/auth/cluster-secret.ts";
import { decodeText } from "../../../../node/base/text/encoding.ts";
import { readManifest } from "../../../../operator/api/v1alpha1/manifest.ts";
import { readFiles } from "../../../../operator/cli/local/manifest-files.ts";
import { readEtcdCredentials } from "../../../../operator/manager/store/etcd-credentials.ts";

const folder = mkdtempSync(join(tmpdir(), "pika-encodings-"));
afterAll(() => rmSync(folder, { recursive: true }));

const utf32 = (text: string) => Buffer.from(Uint32Array.from([...text], (one) => one.codePointAt(0) ?? 0).buffer);
const ENCODINGS: Readonly<Record<string, (text: string) => Buffer>> = {
  "UTF-8": (text) => Buffer.from(text),
  "UTF-16LE": (text) => Buffer.from(text, "utf16le"),
  "UTF-16BE": (text) => Buffer.from(text, "utf16le").swap16(),
  "UTF-32LE": utf32,
  "UTF-32BE": (text) => utf32(text).swap32(),
};
const FORMS = Object.entries(ENCODINGS).flatMap(([encoding, encode]) =>
  ["", "\uFEFF"].flatMap((mark) =>
    ["\n", "\r\n", "\r"].map((lineEnd) => ({
      name: `${encoding}${mark && " with a BOM"} and ${JSON.stringify(lineEnd)}`,
      keepsMark: encoding === "UTF-8" && mark !== "",
      encode: (text: string) => encode(mark + text.replaceAll("\n", lineEnd)),
    })),
  ),
);

describe.each(FORMS)("a file encoded as $name", ({ encode, keepsMark }) => {
  const write = (name: string, text: string) => {
    writeFileSync(join(folder, name), encode(text));
    return join(folder, name);
  };

  test("decodes to the original text", () => {
    expect(decodeText(encode("grün\n\n🔑\n"))).toBe("grün\n\n🔑\n");
  });

  test("is read as a manifest, with correct line numbers in errors", () => {
    const secret = "# a comment\napiVersion: v1\nkind: Secret\nmetadata:\n  name: a\nstringData:\n  password: grün\n";
    const { secrets, problems } = readManifest(readFiles([write("a.yaml", `${secret}---\nkind: Pod\n`)]));
    expect(secrets.map(({ object }) => object.stringData)).toEqual([{ password: "grün" }]);
    expect(problems).toMatchObject([{ line: 9, field: "kind" }]);
  });

  test("is read as a secret file, without extra secrets or characters", () => {
    expect(readSecrets(write("one", "first\n"))).toEqual(["first"]);
    expect(readSecrets(write("two", "first\nsecond\n"))).toEqual(["first", "second"]);
  });

  test("is read as the CA certificate or password for etcd", () => {
    const pem = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
    const { tls, user } = readEtcdCredentials({
      etcd: ["https://etcd:2379"],
      etcdCaFile: write("ca.crt", pem),
      etcdCertFile: "",
      etcdKeyFile: "",
      etcdUser: "pika",
      etcdPasswordFile: write("password", "open\n"),
    });
    expect([tls?.ca?.toString(), user?.password]).toEqual([pem, keepsMark ? "\uFEFFopen" : "open"]);
  });
});

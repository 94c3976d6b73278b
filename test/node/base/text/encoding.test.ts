import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { readSecrets } from "../../../../node/base/auth/cluster-secret.ts";
import { decodeText } from "../../../../node/base/text/encoding.ts";
import { readManifest } from "../../../../operator/api/v1alpha1/manifest.ts";
import { readFiles } from "../../../../operator/cli/local/manifest-files.ts";
import { readEtcdCredentials } from "../../../../operator/manager/store/etcd-credentials.ts";
import { makeSuiteFolder } from "../../../support/temporary-folder.ts";

const folder = makeSuiteFolder();

const utf32 = (text: string) => Buffer.from(Uint32Array.from([...text], (one) => one.codePointAt(0) ?? 0).buffer);
const utf16 = (text: string) => Buffer.from(text, "utf16le");
const ENCODINGS: Readonly<Record<string, (text: string) => Buffer>> = {
  "UTF-8": (text) => Buffer.from(text),
  "UTF-8 with a BOM": (text) => Buffer.from(`\uFEFF${text}`),
  "UTF-16LE with a BOM": (text) => utf16(`\uFEFF${text}`),
  "UTF-16BE with a BOM": (text) => utf16(`\uFEFF${text}`).swap16(),
};
const FORMS = Object.entries(ENCODINGS).flatMap(([encoding, encode]) =>
  ["\n", "\r\n", "\r"].map((lineEnd) => ({
    name: `${encoding} and ${JSON.stringify(lineEnd)}`,
    keepsMark: encoding === "UTF-8 with a BOM",
    encode: (text: string) => encode(text.replaceAll("\n", lineEnd)),
  })),
);

test.each([
  ["Windows-1252", Buffer.from("grün\n", "latin1")],
  ["UTF-16LE without a BOM", utf16("green\n")],
  ["UTF-16BE without a BOM", utf16("green\n").swap16()],
  ["truncated UTF-16", utf16("\uFEFFgreen").subarray(0, -1)],
  ["UTF-32LE", utf32("\uFEFFgreen\n")],
  ["UTF-32BE", utf32("\uFEFFgreen\n").swap32()],
])("a manifest or secret file in %s is refused, with its name and the remedy", (_encoding, bytes) => {
  const file = join(folder, "other");
  writeFileSync(file, bytes);
  expect(() => readFiles([file])).toThrow(`${file} is not UTF-8 text: save it as UTF-8`);
  expect(() => readSecrets(file)).toThrow(`${file} is not UTF-8 text`);
});

describe.each(FORMS)("a file encoded as $name", ({ encode, keepsMark }) => {
  const write = (name: string, text: string) => {
    writeFileSync(join(folder, name), encode(text));
    return join(folder, name);
  };

  test("decodes to the original text", () => {
    expect(decodeText(encode("grün\n\n🔑\n"), "a file")).toBe("grün\n\n🔑\n");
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

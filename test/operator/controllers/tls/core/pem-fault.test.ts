import { generateKeyPairSync } from "node:crypto";
import { expect, test } from "vitest";
import { findPemFault } from "../../../../../operator/controllers/tls/core/pem-fault.ts";
import { TestCa } from "../../../../support/network/certificates.ts";

test("findPemFault accepts common certificate and key formats, bundles, and surrounding text", async () => {
  const authority = await TestCa.create("a");
  const { cert, key } = await authority.issue("leaf");
  expect(findPemFault(authority.ca, "certificate")).toBeUndefined();
  expect(findPemFault(`# the new one\n${authority.ca}\n# the old one\r\n${cert}\n`, "certificate")).toBeUndefined();
  expect(findPemFault(cert.replaceAll("\n", "\r\n"), "certificate")).toBeUndefined();
  expect(findPemFault(key, "private key")).toBeUndefined();
  const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  expect(findPemFault(privateKey.export({ type: "sec1", format: "pem" }).toString(), "private key")).toBeUndefined();
  const rsa = generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey;
  expect(findPemFault(rsa.export({ type: "pkcs1", format: "pem" }).toString(), "private key")).toBeUndefined();
});

test("findPemFault reports input that is not PEM, is truncated, has the wrong type or is encrypted", async () => {
  const authority = await TestCa.create("a");
  const { cert, key } = await authority.issue("leaf");
  expect(findPemFault("rubbish", "certificate")).toBe('has no certificate in PEM ("-----BEGIN CERTIFICATE-----")');
  expect(findPemFault(key, "certificate")).toMatch(/^has no certificate/);
  expect(findPemFault(cert, "private key")).toBe('has no private key in PEM ("-----BEGIN PRIVATE KEY-----")');
  const torn = "has a certificate that is truncated or not PEM";
  const lines = cert.trim().split("\n");
  expect(findPemFault([...lines.slice(0, 3), ...lines.slice(4)].join("\n"), "certificate")).toBe(torn);
  expect(findPemFault(cert.replace(/\n.{10}/, "\n**********"), "certificate")).toBe(torn);
  for (const body of ["rubbish", "MA==", "MIk=", "AAAA"]) {
    const text = `-----BEGIN CERTIFICATE-----\n${body}\n-----END CERTIFICATE-----\n`;
    expect(findPemFault(text, "certificate"), body).toBe(torn);
    expect(findPemFault(`${authority.ca}${text}`, "certificate"), body).toBe(torn);
  }
  expect(findPemFault(lines.slice(0, -1).join("\n"), "certificate")).toMatch(/^has no certificate/);
  const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  const secret = { cipher: "aes-256-cbc", passphrase: "p", format: "pem" } as const;
  for (const type of ["pkcs8", "sec1"] as const) {
    const encrypted = privateKey.export({ type, ...secret }).toString();
    expect(findPemFault(encrypted, "private key")).toBe("is encrypted: give the key without a password");
  }
});

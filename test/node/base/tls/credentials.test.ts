import { beforeAll, describe, expect, test } from "vitest";
import { createTlsCredentials, fixedTls, type TlsMaterial } from "../../../../node/base/tls/credentials.ts";
import { TestCa } from "../../../support/network/certificates.ts";

let authority: TestCa;
let other: TestCa;
let good: Required<TlsMaterial>;
let strange: Required<TlsMaterial>;

beforeAll(async () => {
  [authority, other] = await Promise.all([TestCa.create("authority"), TestCa.create("other")]);
  [good, strange] = await Promise.all([
    authority.identity("good", { fromDays: -3, untilDays: 5 }),
    other.identity("x"),
  ]);
});

function faultOf(material: TlsMaterial): string {
  try {
    createTlsCredentials(material, { ca: "/t/ca.crt", cert: "/t/tls.crt", key: "/t/tls.key" });
  } catch (error) {
    expect(error).toMatchObject({ code: "BadCertificate" });
    return (error as Error).message;
  }
  throw new Error("it was taken");
}

describe("createTlsCredentials", () => {
  test("accepts one CA, a bundle of two CAs, or a CA without a certificate and key", () => {
    const { validity, material } = createTlsCredentials(good);
    expect(material).toEqual({ ...good, ca: `${good.ca}\n` });
    const days = (ms: number) => Math.round((ms - Date.now()) / 86_400_000);
    expect([days(validity?.fromMs ?? 0), days(validity?.untilMs ?? 0)]).toEqual([-3, 5]);
    createTlsCredentials({ ...good, ca: `${other.ca}\n${authority.ca}` });
    const oneLine = createTlsCredentials({ ...good, ca: other.ca + authority.ca });
    expect(oneLine.material.ca).toBe(`${other.ca}\n${authority.ca}\n`);
    expect(fixedTls({ ca: authority.ca }).current.validity).toBeUndefined();
  });

  test("accepts an expired certificate, and leaves its rejection to the peer", async () => {
    const expired = await authority.identity("old", { fromDays: -9, untilDays: -1 });
    expect(createTlsCredentials(expired).validity?.untilMs).toBeLessThan(Date.now());
  });

  test("rejects truncated or malformed files, with the file's name and the expected content", () => {
    const wanted = "expected ca.crt, tls.crt and tls.key (PEM) that were issued together";
    const cases: readonly [Partial<TlsMaterial>, string][] = [
      [{ ca: "" }, "/t/ca.crt is not PEM of certificates"],
      [{ ca: "ca" }, "/t/ca.crt is not PEM of certificates"],
      [{ ca: good.cert }, "/t/ca.crt holds CN=good, which is not a CA certificate"],
      [{ ca: good.ca + good.key }, "/t/ca.crt is not PEM of certificates"],
      [{ ca: good.ca.replace(/(BEGIN CERTIFICATE-----\n).{40}/, "$1") }, "/t/ca.crt has a certificate that cannot be"],
      [{ ca: good.ca.slice(0, -40) }, "/t/ca.crt is not PEM of certificates"],
      [{ cert: "" }, "/t/tls.crt is not PEM of certificates"],
      [{ cert: good.cert.slice(0, 100) }, "/t/tls.crt is not PEM of certificates"],
      [{ key: "" }, "/t/tls.key is not a PEM private key"],
      [{ key: good.cert }, "/t/tls.key is not a PEM private key"],
      [{ key: strange.key }, "/t/tls.key is not the key of /t/tls.crt"],
      [{ ca: strange.ca }, "/t/tls.crt was not issued by a CA in /t/ca.crt (issuer: CN=authority)"],
    ];
    for (const [torn, fault] of cases) {
      const said = faultOf({ ...good, ...torn });
      expect(said).toContain(fault);
      expect(said).toContain(wanted);
    }
    expect(faultOf({ ca: good.ca, cert: good.cert })).toContain("/t/tls.key is missing");
    expect(faultOf({ ca: good.ca, key: good.key })).toContain("/t/tls.crt is missing");
  });

  test("rejects a CA that has the issuer's name but a different key", async () => {
    const twin = await TestCa.create("authority");
    expect(faultOf({ ...good, ca: twin.ca })).toContain("was not issued by a CA in");
  });
});

import { afterEach, beforeAll, describe, expect, test } from "vitest";
import { type Logger, silentLogger } from "../../../../node/base/log.ts";
import { Metrics } from "../../../../node/base/metrics.ts";
import type { TlsMaterial } from "../../../../node/base/tls/credentials.ts";
import { InnerTls } from "../../../../node/base/tls/inner-tls.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { CertificateDirectory } from "../../../support/network/certificate-directory.ts";
import { TestCa } from "../../../support/network/certificates.ts";
import { waitFor } from "../../../support/wait-for.ts";

type Identity = Required<TlsMaterial>;

const DAY_MS = 86_400_000;
const stops: (() => void | Promise<void>)[] = [];
let authority: TestCa;
let other: TestCa;
let first: Identity;
let second: Identity;

beforeAll(async () => {
  [authority, other] = await Promise.all([TestCa.create("authority"), TestCa.create("other")]);
  [first, second] = await Promise.all([
    authority.identity("first", { untilDays: 10 }),
    authority.identity("second", { untilDays: 20 }),
  ]);
});
afterEach(async () => {
  for (const stop of stops.splice(0)) await stop();
});

interface Followed {
  readonly directory: CertificateDirectory;
  readonly tls: InnerTls;
  readonly clock: VirtualClock;
  /** The logged lines. Each has the message, and the error if there is one. */
  readonly lines: string[];
  readonly renewedTo: string[];
  /** Triggers polls of the certificate files until the condition holds. */
  until(isTrue: () => boolean, what: string): Promise<void>;
  metric(name: string): Promise<number>;
}

function make(material: TlsMaterial): Followed {
  const directory = new CertificateDirectory(material);
  const clock = new VirtualClock(Date.now());
  const lines: string[] = [];
  const say: Logger["info"] = (fields, message) => lines.push(`${message} ${fields.error ?? ""}`);
  const logger = { ...silentLogger, info: say, error: say };
  const tls = new InnerTls(directory.path, { clock, logger });
  const metrics = new Metrics();
  tls.observe(metrics);
  const renewedTo: string[] = [];
  tls.onRenewed(() => renewedTo.push(tls.current.material.cert ?? ""));
  stops.push(
    () => tls.stop(),
    () => directory.remove(),
  );
  const until = async (isTrue: () => boolean, what: string): Promise<void> => {
    const poll = () => {
      clock.advance(1000);
      return isTrue();
    };
    await waitFor(poll, { what });
  };
  const metric = async (name: string) =>
    Number(new RegExp(`^pika_inner_tls_${name} (\\S+)$`, "m").exec(await metrics.text())?.[1]);
  return { directory, tls, clock, lines, renewedTo, until, metric };
}

async function start(material: TlsMaterial): Promise<Followed> {
  const made = make(material);
  await made.tls.start();
  return made;
}

describe("internal TLS", () => {
  test("loads a renewed certificate, notifies listeners and updates the expiry metric", async () => {
    const { directory, tls, renewedTo, until, metric, lines } = await start(first);
    expect(tls.current.material.cert).toBe(first.cert);
    expect(await metric("certificate_expiry_seconds")).toBeCloseTo((10 * DAY_MS) / 1000, -2);
    directory.swap({ ...second, ca: `${authority.ca}\n${other.ca}` });
    await until(() => renewedTo.length === 1, "the renewed certificate");
    expect(renewedTo).toEqual([second.cert]);
    expect(tls.current.material.ca).toContain(other.ca);
    expect(await metric("certificate_expiry_seconds")).toBeGreaterThan((19 * DAY_MS) / 1000);
    expect([await metric("renewals_total"), await metric("refusals_total")]).toEqual([1, 0]);
    expect(lines.join()).toContain("were renewed");
  });

  test("keeps the old certificate and logs once if the new files are mismatched, malformed, missing or from another CA", async () => {
    const { directory, tls, renewedTo, until, metric, lines } = await start(first);
    const stranger = await other.identity("stranger");
    const wrong: readonly [Partial<TlsMaterial>, string][] = [
      [{ ...first, cert: second.cert }, "tls.key is not the key of"],
      [{ ...second, ca: "nonsense" }, "ca.crt is not PEM of certificates"],
      [{ ca: second.ca, cert: second.cert }, "cannot read"],
      [{ ...stranger, ca: authority.ca }, "tls.crt was not issued by a CA in"],
    ];
    for (const [i, [material, fault]] of wrong.entries()) {
      directory.swap(material);
      await until(() => lines.length > i, `refusal ${i}`);
      expect(lines[i]).toContain("cannot be renewed: the old ones stay");
      expect(lines[i]).toContain(fault);
      expect(tls.current.material.cert).toBe(first.cert);
    }
    directory.swap(second);
    await until(() => renewedTo.length === 1, "the whole set");
    expect(lines).toHaveLength(wrong.length + 1);
    expect(await metric("refusals_total")).toBe(wrong.length);
  });

  test("loads a certificate and key that are copied separately once both have arrived", async () => {
    const { directory, renewedTo, until, lines } = await start(first);
    directory.write("cert", second.cert);
    await until(() => lines.length === 1, "the refusal");
    directory.write("key", second.key);
    await until(() => renewedTo.length === 1, "the whole set");
    expect(renewedTo).toEqual([second.cert]);
  });

  test("replaces a valid certificate only with a certificate that is currently valid", async () => {
    const { directory, tls, clock, until, lines } = await start(first);
    directory.swap(await authority.identity("late", { fromDays: -9, untilDays: -1 }));
    await until(() => lines.length === 1, "the refusal");
    expect(lines[0]).toMatch(/tls\.crt has expired at \d{4}-.*: it must be issued again/);
    const early = await authority.identity("early", { fromDays: 2, untilDays: 30 });
    directory.swap(early);
    await until(() => lines.length === 2, "the refusal");
    expect(lines[1]).toMatch(/tls\.crt is not valid before/);
    clock.jumpWall(3 * DAY_MS);
    await until(() => tls.current.material.cert === early.cert, "its time");
  });

  test("starts despite an expired certificate, logs the problem, and loads the renewed certificate later", async () => {
    const expired = await authority.identity("late", { fromDays: -9, untilDays: -1 });
    const { directory, tls, until, lines, metric } = await start(expired);
    expect(lines[0]).toMatch(/tls\.crt has expired at .*: other processes refuse it/);
    expect(await metric("certificate_expiry_seconds")).toBeLessThan(0);
    directory.swap(first);
    await until(() => tls.current.material.cert === first.cert, "the renewed one");
  });

  test("fails to start if a file is missing or malformed, and names the file and the remedy", async () => {
    await expect(make({ ca: first.ca, cert: first.cert }).tls.start()).rejects.toMatchObject({
      code: "CannotRead",
      message: expect.stringMatching(
        /cannot read .*\/tls\.key: .*--inner-tls-dir must hold ca\.crt, tls\.crt and tls\.key/,
      ),
    });
    await expect(make({ ...first, key: "" }).tls.start()).rejects.toMatchObject({
      code: "BadCertificate",
      message: expect.stringMatching(
        /\/tls\.key is not a PEM private key: .*; expected ca\.crt, tls\.crt and tls\.key/,
      ),
    });
    expect(() => make(first).tls.current).toThrow(/tls\.crt was not read yet/);
  });
});

/** The transports of peer links, plain TCP and TLS, for suites that must pass on both. */

import { fixedTls, type TlsSource } from "../../../node/base/tls/credentials.ts";
import { TestCa } from "../network/certificates.ts";

const authority = await TestCa.create("authority");

export const TRANSPORTS: readonly (readonly [string, TlsSource | undefined])[] = [
  ["plain TCP", undefined],
  ["TLS", fixedTls(await authority.identity("node"))],
];
